// String+ShellWord.swift: quotes paths in the shell commands that error messages suggest.
// Belongs here: quoting. Never here: the commands.

extension String {
    /// The string as a single shell word, quoted if necessary.
    package var shellWord: String {
        let isPlain = utf8.allSatisfy {
            $0 > 0x7f || UInt8(ascii: "a")...UInt8(ascii: "z") ~= $0
                || UInt8(ascii: "A")...UInt8(ascii: "Z") ~= $0
                || UInt8(ascii: "-")...UInt8(ascii: "9") ~= $0 || $0 == UInt8(ascii: "_")
        }
        guard !isPlain else { return self }
        return "'"
            + split(separator: "'", omittingEmptySubsequences: false).joined(separator: "'\\''")
            + "'"
    }
}
