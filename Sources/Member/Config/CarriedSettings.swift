// CarriedSettings.swift: the cluster settings in a snapshot that has etcd's format.
// Belongs here: their record in the bucket "meta", which etcd ignores. Never here: the other buckets (EtcdExporter).

package import Bolt
package import Etcd
package import Storage

package struct CarriedSettings: FieldMessage {
    static let boltKey = Array("martletSettings".utf8)

    private var config = ConfigRecord.empty
    /// Whether the cluster had an archive.
    package private(set) var hadArchive = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &config)
        try fields.field(2, &hadArchive)
    }
}

extension CarriedSettings {
    init(storedOn connection: Connection) throws(StorageError) {
        let record = try ConfigRecord(storedOn: connection)
        if record.generation > 0 { config = record }
        hadArchive = try ArchiveRecord(storedOn: connection).expectsArchive
    }

    package init(_ bolt: BoltDatabase) throws(BoltError) {
        guard let cursor = try bolt.bucket("meta") else { return }
        while try cursor.next() {
            guard cursor.key.elementsEqual(Self.boltKey) else { continue }
            guard let stored = Self(valid: Array(cursor.value)) else {
                throw .corrupt(
                    page: cursor.pageNumber, reason: "the cluster settings are not valid")
            }
            self = stored
        }
    }

    package func write(on connection: Connection) throws(StorageError) {
        if config != .empty { try config.write(on: connection) }
        guard hadArchive else { return }
        let record = ArchiveRecord.with { $0.lacksInheritedArchive = true }
        try MetaTable(connection: connection).set(.archive, to: record.encoded())
    }
}
