// CARotation.swift: the state of a CA rotation in the directory that `martlet init` wrote, and the files of each step.
// Belongs here: those files. Never here: checking the cluster before a step (RotateCACommand.swift).
//
//   ca/rotation/   old.pem  old.key  new.pem  new.key  step  new-client-keys (a marker)
//
// Invariant: a step is recorded before its files are written, and writing them is idempotent, so an interrupted step
// can be run again. ca/ca.key and ca/ca.pem always hold the signing CA and the trusted CAs, as other commands expect.

internal import Etcd
internal import Host
internal import Member
internal import Offline
internal import Storage
internal import Transport

struct CARotation {
    enum Step: Int, CaseIterable, Comparable {
        /// Everybody trusts both CAs.
        case trust
        /// Everybody has a certificate from the new CA.
        case issue
        /// Nobody trusts the old CA.
        case retire
        case finish

        init?(name: String) {
            guard let step = Self.allCases.first(where: { "\($0)" == name }) else { return nil }
            self = step
        }

        var next: Step { Step(rawValue: rawValue + 1) ?? .trust }

        static func < (left: Step, right: Step) -> Bool { left.rawValue < right.rawValue }
    }

    let old: ClusterCA
    let new: ClusterCA
    /// The last step that was begun.
    private(set) var step: Step
    private let folder: ClusterFolder
    private let path: String

    /// Reads the rotation that is under way; nil if there is none.
    init?(in folder: ClusterFolder) throws(CommandError) {
        let path = "\(folder.path)/ca/rotation"
        guard InputFile.isDirectory(path) else { return nil }
        let name = try refusingOnError { try folder.disk.text(of: "\(path)/step", bytesMax: 100) }
        guard let step = Step(name: String(name.trimmed)), step != .finish else {
            throw .corrupt(file: "\(path)/step", reason: "it names no step")
        }
        self.folder = folder
        self.path = path
        self.step = step
        old = try ClusterCA(certificateFile: "\(path)/old.pem", keyFile: "\(path)/old.key")
        new = try ClusterCA(certificateFile: "\(path)/new.pem", keyFile: "\(path)/new.key")
    }

    /// Creates the new CA, and records the first step.
    init(beginningIn folder: ClusterFolder, days: Int) throws(CommandError) {
        self.folder = folder
        path = "\(folder.path)/ca/rotation"
        step = .trust
        old = try folder.ca()
        new = try ClusterCA(days: days)
        try folder.createFolder(
            path, mode: 0o700,
            [
                "old.pem": old.certificate.pem, "old.key": old.key.pem,
                "new.pem": new.certificate.pem,
                "new.key": new.key.pem, "step": "\(step)\n",
            ])
    }

    var replacesClientKeys: Bool { InputFile.isFile("\(path)/new-client-keys") }

    mutating func advance(replacingClientKeys: Bool) throws(CommandError) {
        if replacingClientKeys { try folder.write("\(path)/new-client-keys", "") }
        try folder.write("\(path)/step", "\(step.next)\n")
        step = step.next
    }

    /// Whether all files of the current step have been written.
    func isWritten() throws(CommandError) -> Bool {
        try pendingCAFiles().count + pendingHolders().count == 0
    }

    /// Brings all folders to the current step.
    ///
    /// Members always get new keys. A client may read its files at any moment, so a new key could fail a connection.
    func writeFiles(days: Int) throws(CommandError) {
        for (file, text) in try pendingCAFiles() { try folder.write(file, text) }
        guard step > .trust else { return }
        try folder.write("\(folder.path)/ca/ca.key", new.key.pem)
        let ca = try folder.ca()
        for holder in try pendingHolders() {
            try folder.renew(
                holder, ca, hosts: [], days: days,
                replacesKey: holder.member != nil || replacesClientKeys)
        }
    }

    private func pendingCAFiles() throws(CommandError) -> [(file: String, text: String)] {
        let files =
            try folder.holders().map { "\(folder.path)/\($0.name)/ca.pem" } + [folder.caFile]
        return files.compactMap { file in
            let present = readableCertificates(in: file)
            // Prefer the file's own copy of a CA, which may have been renewed since the rotation began.
            let wanted = (step == .trust ? [old, new] : step == .issue ? [new, old] : [new]).map {
                ca in
                present.first { $0.belongs(to: ca.key) } ?? ca.certificate
            }
            let all =
                wanted + present.filter { !$0.belongs(to: old.key) && !$0.belongs(to: new.key) }
            return all.map(\.pem) == present.map(\.pem) ? nil : (file, all.map(\.pem).joined())
        }
    }

    private func pendingHolders() throws(CommandError) -> [ClusterFolder.Holder] {
        try folder.holders().filter {
            step > .trust
                && readableCertificates(in: folder.certificateFile(of: $0)).first?.isSigned(
                    by: new.certificate) != true
        }
    }

    /// Ends the rotation, and returns the folder that keeps the old CA.
    func finish() throws(CommandError) -> String {
        let kept = "\(folder.path)/ca/\(ClusterFolder.retiredPrefix)\(old.certificate.keyDigest)"
        try refusingOnError {
            try folder.disk.rename(path, to: kept)
            try folder.disk.syncDirectory("\(folder.path)/ca")
            for name in ["new.key", "new.pem", "step", "new-client-keys"] {
                try folder.disk.remove("\(kept)/\(name)")
            }
        }
        return kept
    }
}
