// KubernetesObject.swift: what a value says of itself if kube-apiserver stored it.
// Belongs here: the few fields of its metadata that history commands need. Never here: any other part of an object.
// Source: k8s.io/apimachinery, runtime.Unknown and meta/v1 ObjectMeta. Custom resources are stored as JSON.

internal import Etcd

/// The metadata of an object.
struct KubernetesObject: Equatable {
    var kind = ""
    var namespace = ""
    var name = ""
    var uid = ""
    /// The UIDs of its owners.
    var owners: [String] = []
    /// Whether it has a deletion timestamp.
    var isTerminating = false

    private static let protobufMagic: [UInt8] = [0x6b, 0x38, 0x73, 0]
    /// Custom resources are looked for only here, because parsing every JSON value would be slow.
    private static let jsonMarker = Array("{\"apiVersion\":".utf8)

    /// Nil for any other value, such as an encrypted object.
    init?(_ value: Bytes) {
        let (isProtobuf, isJSON) = value.withUnsafeBytes {
            (
                $0.starts(with: Self.protobufMagic),
                $0.starts(with: Self.jsonMarker) || $0.starts(with: "{\"kind\":".utf8)
            )
        }
        do {
            if isProtobuf {
                try read(envelope: Array(value.array.dropFirst(Self.protobufMagic.count)))
            }
            if isJSON { read(try JSONValue(value.array)) }
        } catch {
            return nil
        }
        guard !kind.isEmpty, !name.isEmpty else { return nil }
    }

    private mutating func read(_ json: JSONValue) {
        let metadata = json["metadata"]
        kind = json["kind"]?.text ?? ""
        (namespace, name) = (metadata?["namespace"]?.text ?? "", metadata?["name"]?.text ?? "")
        uid = metadata?["uid"]?.text ?? ""
        owners = metadata?["ownerReferences"]?.elements.compactMap { $0["uid"]?.text } ?? []
        isTerminating = metadata?["deletionTimestamp"]?.text != nil
    }

    private mutating func read(envelope: [UInt8]) throws(WireError) {
        let envelope = try Fields(Bytes(envelope))
        kind = try Fields(envelope.all(1).last).text(2)
        let metadata = try Fields(try Fields(envelope.all(2).last).all(1).last)
        (name, namespace, uid) = (metadata.text(1), metadata.text(3), metadata.text(5))
        isTerminating = !metadata.all(9).isEmpty
        owners = try metadata.all(13).map { (owner) throws(WireError) in try Fields(owner).text(4) }
    }

    /// "Deployment shop/web".
    var title: String { "\(kind) \(namespace.isEmpty ? "" : "\(namespace)/")\(name)" }

    /// Whether other objects need it to exist; by its key, which an encrypted one has too.
    static func isFoundation(key: Bytes) -> Bool {
        let parts = key.array.split(separator: UInt8(ascii: "/")).dropLast().map {
            String(decoding: $0, as: UTF8.self)
        }
        return parts.count == 2 && parts[1] == "namespaces"
            || parts.suffix(2) == ["apiextensions.k8s.io", "customresourcedefinitions"]
    }

    /// Whether a key is a namespace, or an object in it; an encrypted one is told by its key.
    static func key(_ key: Bytes, holding object: KubernetesObject?, isIn namespace: String) -> Bool
    {
        if let object {
            return object.kind == "Namespace" && object.namespace.isEmpty
                ? object.name == namespace : object.namespace == namespace
        }
        let parts = key.array.split(separator: UInt8(ascii: "/")).map {
            String(decoding: $0, as: UTF8.self)
        }
        return parts.count == 3
            ? parts[1...] == ["namespaces", namespace]
            : parts.count > 3 && parts[parts.count - 2] == namespace
    }
}

/// The length-delimited fields of a protobuf message.
private struct Fields {
    private var fields: [(number: UInt32, bytes: Bytes)] = []

    init(_ message: Bytes?) throws(WireError) {
        var reader = ProtoReader(message?.array ?? [])
        while let field = try reader.nextField() {
            guard field.wireType == .lengthDelimited else {
                try reader.skip(field)
                continue
            }
            fields.append((field.number, try reader.bytes(field)))
        }
    }

    func all(_ number: UInt32) -> [Bytes] { fields.filter { $0.number == number }.map(\.bytes) }

    func text(_ number: UInt32) -> String {
        String(decoding: all(number).last?.array ?? [], as: UTF8.self)
    }
}
