// ForwardCodecTests.swift: the bytes of the request kinds that older releases may not know.
// Belongs here: the fields that released members rely on. Never here: forwarding itself (ForwardTableTests.swift).

import Testing

@testable import Etcd
@testable import Member
@testable import V2Store

@Suite struct ForwardCodecTests {
    @Test("an extended kind is sent as a lease revocation with its own flag, and is decoded again")
    func extendedKinds() throws {
        let flags: [(body: ReplicaRequest.Body, tag: [UInt8])] = [
            (.v2(.empty), [0x50]), (.control(.format(.empty)), [0x58]),
            (.control(.archive(.empty)), [0x78]), (.control(.standby(.empty)), [0x88, 0x01]),
            (.control(.quota(.empty)), [0x90, 0x01]),
        ]
        for (body, tag) in flags {
            let request = ForwardedRequest(
                sequence: 1, body: body, byteCount: 0, encoded: [], principal: .anonymous,
                isLightlyLoaded: false)
            var fields = try #require(ForwardedRequestFields(request))
            #expect(try ForwardedRequestFields(decoding: fields.encoded()).body().kind == body.kind)
            fields.message = Bytes()
            let expected: [UInt8] = [0x08, 1, 0x10, 6] + tag + [1]
            #expect(fields.encoded() == expected)
        }
    }
}
