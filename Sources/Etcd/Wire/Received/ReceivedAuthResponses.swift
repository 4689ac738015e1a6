// ReceivedAuthResponses.swift: client-side decoding of the Auth service's responses.
// Belongs here: decoded message types. Never here: encoding (AuthResponses.swift).
// Source: etcd rpc.proto.

package struct ReceivedAuthenticateResponse: ReceivedResponse {
    package var sentHeader: ResponseHeader?
    package var token = ""

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.message(field, intoOptional: &sentHeader)
            case 2: token = try reader.string(field)
            default: try reader.skip(field)
            }
        }
    }
}
