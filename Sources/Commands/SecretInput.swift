// SecretInput.swift: reads a token or a key from a file, a pipe or a terminal.
// Belongs here: reading. Never here: parsing the secret, or quoting it.

internal import Glibc
internal import Offline

enum SecretInput {
    /// - Parameter path: "-" for standard input.
    static func read(_ path: String, flag: String, bytesMax: Int) throws(CommandError) -> String {
        let descriptor = path == "-" ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC)
        var bytes = [UInt8]()
        var chunk = [UInt8](repeating: 0, count: bytesMax)
        let isTerminal = descriptor >= 0 && isatty(descriptor) == 1
        if isTerminal { Console.write(Array("--\(flag): ".utf8), to: STDERR_FILENO) }
        while bytes.count <= bytesMax {
            let count = descriptor < 0 ? -1 : Glibc.read(descriptor, &chunk, bytesMax)
            guard count >= 0 else {
                throw .refused("--\(flag): \(path): \(String(cString: strerror(errno)))")
            }
            bytes += chunk[..<count]
            // At a terminal, the line is all that comes.
            if count == 0 || isTerminal { break }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
