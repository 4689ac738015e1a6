// System.swift: the host's files, terminal, processes and clock, for the lab, the simulator and the testbed.
// Belongs here: the system calls of `martlet-lab`. Never here: anything that a trial under virtual time could observe.

import Glibc

package enum System {
    package static var monotonicSeconds: Double {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    package static func printLine(_ text: String) { write(text + "\n", to: STDOUT_FILENO) }

    package static func printError(_ text: String) { write(text + "\n", to: STDERR_FILENO) }

    /// Overwrites the progress line, if standard error is a terminal.
    package static func progress(_ text: String) {
        guard isatty(STDERR_FILENO) == 1 else { return }
        write("\r\u{1B}[K" + text, to: STDERR_FILENO)
    }

    private static func write(_ text: String, to descriptor: Int32) {
        let bytes = Array(text.utf8)
        var sent = 0
        while sent < bytes.count {
            let count = bytes[sent...].withUnsafeBytes {
                Glibc.write(descriptor, $0.baseAddress, $0.count)
            }
            guard count > 0 else { return }
            sent += count
        }
    }

    static func read(_ path: String) throws(LabError) -> String {
        guard let text = contents(path) else {
            throw LabError("\(path): \(String(cString: strerror(errno)))")
        }
        return text
    }

    /// Returns the text of a file, or nil with `errno` set.
    package static func contents(_ path: String) -> String? {
        guard let file = fopen(path, "r") else { return nil }
        defer { fclose(file) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 1 << 16)
        while true {
            let count = fread(&chunk, 1, chunk.count, file)
            guard count > 0 else { break }
            bytes += chunk[..<count]
            guard bytes.count <= fileBytesMax else {
                errno = EFBIG
                return nil
            }
        }
        return ferror(file) == 0 ? text(of: bytes) : nil
    }

    private static let fileBytesMax = 1 << 30

    /// Decodes UTF-8, or the UTF-16 that Windows programs save, without the byte order mark.
    static func text(of bytes: [UInt8]) -> String {
        guard bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF]) else {
            let start = bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0
            return String(decoding: bytes[start...], as: UTF8.self)
        }
        let high = bytes[0] == 0xFF ? 1 : 0
        let units = stride(from: 2, to: bytes.count - 1, by: 2).map {
            UInt16(bytes[$0 + high]) << 8 | UInt16(bytes[$0 + 1 - high])
        }
        return String(decoding: units, as: UTF16.self)
    }

    /// Returns the entries of a directory, unordered; empty if the directory cannot be read.
    package static func names(in path: String) -> [String] {
        guard let directory = opendir(path) else { return [] }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            // The entry may be shorter than `dirent`, so copying all of `d_name` would read out of bounds.
            let offset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 0
            let name = (UnsafeRawPointer(entry) + offset).assumingMemoryBound(to: CChar.self)
            names.append(String(cString: name))
        }
        return names
    }

    package static func write(_ text: String, toFile path: String) throws(LabError) {
        guard let file = fopen(path, "w") else {
            throw LabError("\(path): \(String(cString: strerror(errno)))")
        }
        let bytes = Array(text.utf8)
        let written = bytes.withUnsafeBytes { fwrite($0.baseAddress, 1, $0.count, file) }
        guard fclose(file) == 0, written == bytes.count else {
            throw LabError("cannot write \(path): \(String(cString: strerror(errno)))")
        }
    }

    /// Creates a directory unless it exists.
    static func makeFolder(_ path: String) throws(LabError) {
        guard mkdir(path, 0o755) != 0, errno != EEXIST else { return }
        throw LabError("\(path): \(String(cString: strerror(errno)))")
    }

    /// Runs a program and returns its exit status, or nil if it cannot be started.
    ///
    /// - Parameter output: the file for the program's standard output; nil to inherit this process's.
    static func run(_ program: String, _ arguments: [String], output: String? = nil) -> Int32? {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        if let output {
            posix_spawn_file_actions_addopen(
                &actions, STDOUT_FILENO, output, O_WRONLY | O_CREAT | O_TRUNC, 0o644)
        }
        var words: [UnsafeMutablePointer<CChar>?] = ([program] + arguments).map { strdup($0) }
        defer { words.forEach { free($0) } }
        words.append(nil)
        var child: pid_t = 0
        guard posix_spawn(&child, program, &actions, nil, words, environ) == 0 else { return nil }
        var status: Int32 = 0
        guard waitpid(child, &status, 0) == child else { return nil }
        // Report death by a signal as 128 plus its number, as shells do.
        return status & 0x7F == 0 ? status >> 8 & 0xFF : 128 + (status & 0x7F)
    }

    static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

    /// The parent of the directory that contains this executable, such as `/usr`.
    static var installationPrefix: String {
        guard let resolved = realpath("/proc/self/exe", nil) else { return "" }
        defer { free(resolved) }
        return String(cString: resolved).split(separator: "/").dropLast(2).map { "/" + $0 }.joined()
    }

    static func environmentVariable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }
    }

    /// Returns the current commit of the Git checkout that contains this executable; `-` if unknown.
    ///
    /// - Parameter path: a file whose checkout is used instead if none is found around the executable.
    static func commit(near path: String) -> String {
        ["/proc/self/exe", path].lazy.compactMap(commit(around:)).first ?? "-"
    }

    private static func commit(around path: String) -> String? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        var parts = String(cString: resolved).split(separator: "/").dropLast()
        while true {
            let git = "/" + parts.joined(separator: "/") + "/.git"
            if let head = contents(git + "/HEAD") { return commit(head, in: git) }
            // In a worktree, `.git` is a file. Stop here, because an enclosing checkout may be at another commit.
            if access(git, F_OK) == 0 { return nil }
            guard parts.popLast() != nil else { return nil }
        }
    }

    private static func commit(_ head: String, in git: String) -> String {
        let text = head.filter { $0 != "\n" }
        guard text.hasPrefix("ref: ") else { return String(text.prefix(12)) }
        let name = text.dropFirst("ref: ".count)
        if let looseRef = contents("\(git)/\(name)") { return String(looseRef.prefix(12)) }
        let packed = contents(git + "/packed-refs") ?? ""
        let line = packed.split(separator: "\n").first { $0.hasSuffix(" \(name)") }
        return line.map { String($0.prefix(12)) } ?? "-"
    }
}
