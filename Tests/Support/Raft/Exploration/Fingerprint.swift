// Fingerprint.swift: gives equal values the same number, without a list of their fields.
// Belongs here: the encoding, and tables of distinct values. Never here: what a state is (StateSpace.swift).
import Raft
// `Mirror` looks up the fields again for every value, which would take nine tenths of the search's time.
@_spi(Reflection) import Swift

/// Encodes the whole content of values, so two different values of a type never have the same fingerprint.
///
/// Reflection finds the stored properties, including private ones and those that are added later. Anything that it
/// cannot read, such as a closure or an object, stops the program.
final class Fingerprinter {
    fileprivate typealias Reader = (UnsafeRawPointer, inout [UInt8]) -> Void

    private var readers: [ObjectIdentifier: Reader] = [:]

    func fingerprint<Value>(of value: Value) -> [UInt8] {
        let type = ObjectIdentifier(Value.self)
        if readers[type] == nil { readers[type] = reader(for: Value.self) }
        let read = readers[type]
        var bytes: [UInt8] = []
        withUnsafePointer(to: value) { read?($0, &bytes) }
        return bytes
    }

    fileprivate func reader<Value>(for type: Value.Type) -> Reader {
        // The one omission: the generator draws only the jitter of timeouts, which `StateSpace` requires to be off.
        if type == SeededGenerator.self { return { _, _ in } }
        if [UInt64.self, Int.self, Double.self].contains(where: { $0 == type }) {
            return { $1.append(number: $0.load(as: UInt64.self)) }
        }
        if MemoryLayout<Value>.size == 1 { return { $1.append($0.load(as: UInt8.self)) } }
        if let container = type as? any Container.Type { return container.reader(self) }
        // The runtime reveals the kind of a type only for a field.
        let hasFields = _forEachField(of: (Value, Value).self) { $3 == .struct || $3 == .tuple }
        guard hasFields, !(type is any Collection.Type) else {
            return { [unowned self] in $1 += reflect($0.load(as: Value.self), declaredAs: type) }
        }
        var fields: [(offset: Int, read: Reader)] = []
        _forEachField(of: type) { _, offset, field, _ in
            fields.append((offset, reader(for: field)))
            return true
        }
        precondition(
            !fields.isEmpty || MemoryLayout<Value>.size == 0, "\(type) has hidden fields")
        return { [fields] in for field in fields { field.read($0 + field.offset, &$1) } }
    }

    /// Reads what has no fixed layout.
    private func reflect(_ value: Any, declaredAs declared: Any.Type) -> [UInt8] {
        func cast<Value>(_ value: Any, to _: Value.Type) -> [UInt8] {
            guard let value = value as? Value else { preconditionFailure("no \(Value.self)") }
            return fingerprint(of: value)
        }
        func opened(_ value: Any) -> [UInt8] {
            let concrete: any Any.Type = type(of: value)
            return cast(value, to: concrete)
        }
        var parts: [[UInt8]]
        if type(of: value) != declared {
            parts = [
                fingerprint(of: Int(bitPattern: ObjectIdentifier(type(of: value)))), opened(value),
            ]
        } else if declared == String.self {
            parts = [Array("\(value)".utf8)]
        } else {
            let mirror = Mirror(reflecting: value)
            let children = Array(mirror.children)
            parts = children.map { opened($0.value) }
            switch mirror.displayStyle {
            case .enum: parts.append(Array((children.first?.label ?? "\(value)").utf8))
            case .dictionary, .set: parts.sort { $0.lexicographicallyPrecedes($1) }
            default: preconditionFailure("cannot take the fingerprint of a \(declared)")
            }
        }
        var bytes: [UInt8] = []
        for count in [parts.count] + parts.map(\.count) { bytes.append(number: UInt64(count)) }
        return parts.reduce(into: bytes) { $0 += $1 }
    }
}

private protocol Container {
    static func reader(_ fingerprinter: Fingerprinter) -> Fingerprinter.Reader
}

extension Array: Container {
    fileprivate static func reader(_ fingerprinter: Fingerprinter) -> Fingerprinter.Reader {
        let read = fingerprinter.reader(for: Element.self)
        let stride = MemoryLayout<Element>.stride
        return { pointer, bytes in
            pointer.load(as: Self.self).withUnsafeBytes { elements in
                bytes.append(number: UInt64(elements.count / stride))
                guard let first = elements.baseAddress else { return }
                for index in 0..<elements.count / stride { read(first + index * stride, &bytes) }
            }
        }
    }
}

extension Optional: Container {
    fileprivate static func reader(_ fingerprinter: Fingerprinter) -> Fingerprinter.Reader {
        let read = fingerprinter.reader(for: Wrapped.self)
        return { pointer, bytes in
            guard let value = pointer.load(as: Self.self) else { return bytes.append(0) }
            bytes.append(1)
            withUnsafePointer(to: value) { read($0, &bytes) }
        }
    }
}

extension [UInt8] {
    fileprivate mutating func append(number: UInt64) {
        append(UInt8(number & 0x7F) | (number > 0x7F ? 0x80 : 0))
        if number > 0x7F { append(number: number >> 7) }
    }
}

/// An array that is hashed in one piece, which is several times faster than by element.
struct Packed<Element: FixedWidthInteger & BitwiseCopyable>: Hashable {
    var elements: [Element]

    func hash(into hasher: inout Hasher) { elements.withUnsafeBytes { hasher.combine(bytes: $0) } }
}

/// Numbers distinct values in the order of their first appearance.
struct ValueTable<Value> {
    private let fingerprinter = Fingerprinter()
    private var numbers: [Packed<UInt8>: UInt32] = [:]
    private(set) var values: [Value] = []

    subscript(number: UInt32) -> Value { values[Int(number)] }

    mutating func number(of value: Value) -> UInt32 {
        let fingerprint = Packed(elements: fingerprinter.fingerprint(of: value))
        if let known = numbers[fingerprint] { return known }
        numbers[fingerprint] = UInt32(values.count)
        values.append(value)
        return UInt32(values.count - 1)
    }
}
