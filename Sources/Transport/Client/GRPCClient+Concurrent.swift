// GRPCClient+Concurrent.swift: calls that start and end independently of each other, for a thread that polls.
// Belongs here: their results. Never here: frames and sockets (GRPCClient.swift).

import CNGHTTP2
package import Calls

/// How a concurrent call has ended.
package enum ConcurrentResult {
    case response([UInt8])
    case refused(RPCStatus)
    /// The server has not processed the call, and takes no further one (RFC 9113, 8.7).
    case notTaken
    /// The response exceeds `messageBytesMax`, or the unfinished responses exceed four times that.
    case tooLarge
}

extension GRPCClient {
    /// Starts a call with one request and one response, which `endedCalls` later returns under `tag`.
    ///
    /// - Parameter isStream: whether the request stream stays open until the response, as etcd's grpc-proxy requires.
    package func send(
        _ tag: UInt64, _ path: String, _ message: [UInt8], token: String, timeoutMilliseconds: Int,
        isStream: Bool
    ) {
        guard failure == nil else { return ended.append((tag, .notTaken)) }
        do throws(ClientError) {
            let call = try start(
                path, message, token: token, timeoutMilliseconds: timeoutMilliseconds)
            (call.tag, call.keepsSending) = (tag, isStream)
        } catch {
            return ended.append((tag, .notTaken))
        }
        do throws(ClientError) {
            try flush()
        } catch {
            failure = error
        }
    }

    /// Whether `endedCalls` has something to do although the socket may not be readable.
    package var hasPendingInput: Bool { !ended.isEmpty || failure != nil || hasDecryptedBytes }

    /// Processes what has arrived, and returns the calls that have ended.
    ///
    /// - Throws: once the connection has failed, and all calls that ended before that have been returned.
    package func endedCalls() throws(ClientError) -> [(tag: UInt64, result: ConcurrentResult)] {
        do throws(ClientError) {
            while failure == nil, ended.isEmpty, isReadable { try exchange() }
        } catch {
            failure = error
        }
        if let failure, ended.isEmpty { throw failure }
        return Swift.exchange(&ended, with: [])
    }

    /// Called when the stream of a concurrent call has closed.
    func end(_ call: OpenCall, tag: UInt64, errorCode: UInt32) {
        let result: ConcurrentResult
        do throws(ClientError) {
            // What a stream's status says after its response is of no concern.
            if call.messages.isEmpty, !call.isOversized { try checkStatus(of: call) }
            result =
                call.isOversized
                ? .tooLarge
                : call.messages.first.map { .response($0) }
                    ?? .refused(RPCStatus(.unavailable, "the call has ended without a response"))
        } catch .refused(let status) {
            result = .refused(status)
        } catch {
            result =
                errorCode == NGHTTP2_REFUSED_STREAM.rawValue
                ? .notTaken : .refused(RPCStatus(.unavailable, "\(error)"))
        }
        ended.append((tag, result))
    }
}
