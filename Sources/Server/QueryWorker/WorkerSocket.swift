// WorkerSocket.swift: one end of the socket between a member and a query worker.
// Belongs here: blocking reads and writes. Never here: frames (WorkerProtocol.swift), closing the descriptor.

internal import Glibc
internal import Query

struct WorkerSocket: WorkerStream {
    let descriptor: Int32

    func write(_ bytes: [UInt8]) -> Bool {
        bytes.withUnsafeBytes { buffer in
            var sent = 0
            while sent < buffer.count, let start = buffer.baseAddress {
                let count = send(descriptor, start + sent, buffer.count - sent, Int32(MSG_NOSIGNAL))
                guard count > 0 || errno == EINTR else { return false }
                sent += max(count, 0)
            }
            return true
        }
    }

    func read(count: Int) -> [UInt8]? {
        let bytes = [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            while filled < count, let start = buffer.baseAddress {
                let received = recv(descriptor, start + filled, count - filled, 0)
                guard received > 0 || (received < 0 && errno == EINTR) else { return }
                filled += max(received, 0)
            }
        }
        return bytes.count == count ? bytes : nil
    }
}
