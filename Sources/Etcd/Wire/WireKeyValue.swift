// WireKeyValue.swift: a key-value message that owns its bytes.
// Belongs here: decoding and encoding mvccpb.KeyValue. Never here: borrowed rows (KeyValueView.swift).
// Source: etcd kv.proto, KeyValue.

/// One version of a key (etcd kv.proto, KeyValue).
package struct WireKeyValue: WireMessage {
    package var key = Bytes()
    package var createRevision: Int64 = 0
    package var modRevision: Int64 = 0
    package var version: Int64 = 0
    package var value = Bytes()
    package var lease: Int64 = 0

    package static var empty: Self { Self() }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: key = try reader.bytes(field)
            case 2: createRevision = try reader.int64(field)
            case 3: modRevision = try reader.int64(field)
            case 4: version = try reader.int64(field)
            case 5: value = try reader.bytes(field)
            case 6: lease = try reader.int64(field)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        withView { writer.keyValueRecord($0) }
    }

    /// Calls `body` with a borrowed view for the encoders, without copying.
    package func withView<Result>(_ body: (KeyValueView) -> Result) -> Result {
        key.withUnsafeBytes { key in
            value.withUnsafeBytes { value in
                body(
                    KeyValueView(
                        key: key, createRevision: createRevision, modRevision: modRevision,
                        version: version, value: value, lease: lease))
            }
        }
    }
}
