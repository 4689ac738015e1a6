// KubernetesObject.swift: parses the metadata of a value that kube-apiserver stored.
// Belongs here: the few fields of its metadata that history commands need. Never here: any other part of an object.
// Source: k8s.io/apimachinery, runtime.Unknown and meta/v1 ObjectMeta; k8s.io/api, core/v1 NamespaceSpec and
// PersistentVolumeSpec. Custom resources are stored as JSON, or as CBOR behind a feature gate.

internal import Etcd
internal import Glibc

/// The metadata of a Kubernetes object.
struct KubernetesObject: Equatable {
    var kind = ""
    var namespace = ""
    var name = ""
    var uid = ""
    /// The UIDs of its owners.
    var owners: [String] = []
    /// Whether it has a deletion timestamp.
    var isTerminating = false
    /// The finalizers in the metadata and, for a Namespace, in the spec.
    var finalizers: [String] = []
    /// The UID of the claim to which a PersistentVolume is bound.
    var claim = ""
    /// A PersistentVolume's reclaim policy, which decides whether its data outlives its claim.
    var reclaimPolicy = ""

    private enum Encoding {
        case protobuf, json
        /// Encrypted, compressed, or CBOR.
        case opaque
    }

    private static let protobufMagic: [UInt8] = [0x6b, 0x38, 0x73, 0]
    private static let cborMagic: [UInt8] = [0xd9, 0xd9, 0xf7]

    /// Returns nil unless the value is a readable Kubernetes object; encrypted objects are unreadable.
    init?(_ value: Bytes) {
        do {
            switch Self.encoding(of: value) {
            case .protobuf:
                try read(envelope: Array(value.array.dropFirst(Self.protobufMagic.count)))
            case .json:
                read(try JSONValue(value.array))
                guard !name.isEmpty else { return nil }
            case .opaque, nil: return nil
            }
        } catch {
            return nil
        }
        guard !kind.isEmpty else { return nil }
    }

    /// Whether a value looks like an object whose metadata cannot be read.
    static func isUnreadable(_ value: Bytes) -> Bool {
        switch encoding(of: value) {
        case .opaque: return true
        case .protobuf: return KubernetesObject(value) == nil
        case .json:
            do throws(JSONError) { _ = try JSONValue(value.array) } catch { return true }
            return false
        case nil: return false
        }
    }

    /// Whether a key is under kube-apiserver's default prefix, where a value of any later encoding is an object too.
    static func isRegistered(key: Bytes) -> Bool { key.array.starts(with: "/registry/".utf8) }

    private static func encoding(of value: Bytes) -> Encoding? {
        value.withUnsafeBytes { (bytes) -> Encoding? in
            if bytes.starts(with: protobufMagic) { return .protobuf }
            if bytes.starts(with: "k8s:enc:".utf8) || bytes.starts(with: "\0k8s".utf8)
                || bytes.starts(with: cborMagic)
            {
                return .opaque
            }
            guard bytes.first == UInt8(ascii: "{") else { return nil }
            // A custom resource's fields are sorted, so any may come first. Searching is cheaper than parsing.
            let isObject =
                bytes.starts(with: "{\"apiVersion\":".utf8)
                || contains(bytes, "\"kind\"") && contains(bytes, "\"metadata\"")
            return isObject ? .json : nil
        }
    }

    private static func contains(_ bytes: UnsafeRawBufferPointer, _ word: String) -> Bool {
        let word = Array(word.utf8)
        guard let base = bytes.baseAddress, bytes.count >= word.count else { return false }
        return (0...(bytes.count - word.count)).contains {
            bytes[$0] == word[0] && memcmp(base + $0, word, word.count) == 0
        }
    }

    private mutating func read(_ json: JSONValue) {
        let metadata = json["metadata"]
        kind = json["kind"]?.text ?? ""
        namespace = metadata?["namespace"]?.text ?? ""
        name = metadata?["name"]?.text ?? ""
        uid = metadata?["uid"]?.text ?? ""
        owners = metadata?["ownerReferences"]?.elements.compactMap { $0["uid"]?.text } ?? []
        isTerminating = metadata?["deletionTimestamp"]?.text != nil
        finalizers = metadata?["finalizers"]?.elements.compactMap(\.text) ?? []
        let spec = json["spec"]
        if kind == "Namespace" {
            finalizers += spec?["finalizers"]?.elements.compactMap(\.text) ?? []
        }
        if kind == "PersistentVolume" {
            claim = spec?["claimRef"]?["uid"]?.text ?? ""
            reclaimPolicy = spec?["persistentVolumeReclaimPolicy"]?.text ?? ""
        }
    }

    private mutating func read(envelope: [UInt8]) throws(WireError) {
        let envelope = try Fields(Bytes(envelope))
        kind = try Fields(envelope.all(1).last).text(2)
        let object = try Fields(envelope.all(2).last)
        let metadata = try Fields(object.all(1).last)
        name = metadata.text(1)
        namespace = metadata.text(3)
        uid = metadata.text(5)
        isTerminating = !metadata.all(9).isEmpty
        owners = try metadata.all(13).map { (owner) throws(WireError) in try Fields(owner).text(4) }
        finalizers = metadata.texts(14)
        if kind == "Namespace" { finalizers += try Fields(object.all(2).last).texts(1) }
        if kind == "PersistentVolume" {
            let spec = try Fields(object.all(2).last)
            claim = try Fields(spec.all(4).last).text(4)
            reclaimPolicy = spec.text(5)
        }
    }

    /// A display name, such as "Deployment shop/web".
    var title: String {
        name.isEmpty ? kind : "\(kind) \(namespace.isEmpty ? "" : "\(namespace)/")\(name)"
    }

    /// Whether the key is a namespace or a CRD, which other objects require; works for encrypted objects too.
    static func isPrerequisite(key: Bytes) -> Bool {
        let parts = segments(of: key).dropLast()
        return parts.last == "namespaces"
            || parts.suffix(2) == ["apiextensions.k8s.io", "customresourcedefinitions"]
    }

    /// Whether a key that has a lease is a Kubernetes event: PREFIX/events/NAMESPACE/NAME.
    static func isEvent(key: Bytes, value: Bytes) -> Bool {
        if let object = KubernetesObject(value) { return object.kind == "Event" }
        let resource = segments(of: key).dropLast(2)
        return resource.last == "events" && (isUnreadable(value) || resource.first == "registry")
    }

    private static func segments(of key: Bytes) -> [String] {
        key.array.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Whether a key is `namespace` or an object in it; an encrypted object is identified by its key.
    static func key(_ key: Bytes, holding object: KubernetesObject?, isIn namespace: String) -> Bool
    {
        if let object {
            return object.kind == "Namespace" && object.namespace.isEmpty
                ? object.name == namespace : object.namespace == namespace
        }
        let parts = segments(of: key)
        return parts.count >= 3 && parts.suffix(2) == ["namespaces", namespace]
            || parts.count > 3 && parts[parts.count - 2] == namespace
    }
}

/// The length-delimited fields of a protobuf message; `FieldMessage` would reject other wire types, not skip them.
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

    func texts(_ number: UInt32) -> [String] {
        all(number).map { String(decoding: $0.array, as: UTF8.self) }
    }

    func text(_ number: UInt32) -> String { texts(number).last ?? "" }
}
