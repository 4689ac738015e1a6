// QuotaModel.swift: the usage of a quota rule, recomputed from all stored changes and live keys.
// Belongs here: the definition of usage. Never here: code of the server's ledger, which this model checks.

/// The contents of one state of the store, as far as quota rules count them.
struct QuotaModel {
    struct Account: Equatable, CustomStringConvertible {
        let prefix: [UInt8]
        var bytes: Int64 = 0
        var keys: Int64 = 0
        var currentBytes: Int64 = 0

        var description: String {
            "\(String(decoding: prefix, as: UTF8.self)): \(bytes) bytes, \(keys) keys of \(currentBytes) bytes"
        }
    }

    private static let metadataBytes = 64

    /// Every stored version and deletion.
    var changes: [(key: [UInt8], valueBytes: Int)] = []
    var liveKeys: [(key: [UInt8], valueBytes: Int)] = []

    /// The accounts of a rule that are not empty, ordered by prefix.
    func accounts(under prefix: [UInt8], isPerChild: Bool) -> [Account] {
        var accounts: [[UInt8]: Account] = [:]
        func change(_ key: [UInt8], _ body: (inout Account) -> Void) {
            guard key.starts(with: prefix) else { return }
            let slash = isPerChild ? key[prefix.count...].firstIndex(of: UInt8(ascii: "/")) : nil
            let name = slash.map { Array(key[...$0]) } ?? prefix
            body(&accounts[name, default: Account(prefix: name)])
        }
        for (key, valueBytes) in changes {
            change(key) { $0.bytes += Int64(3 * key.count + valueBytes + Self.metadataBytes) }
        }
        for (key, valueBytes) in liveKeys {
            change(key) {
                $0.keys += 1
                $0.currentBytes += Int64(3 * key.count + valueBytes + Self.metadataBytes)
            }
        }
        return accounts.values.sorted { $0.prefix.lexicographicallyPrecedes($1.prefix) }
    }
}
