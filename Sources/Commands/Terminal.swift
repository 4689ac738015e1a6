// Terminal.swift: whether standard output is a terminal, and its width.
// Belongs here: that query. Never here: layout.

internal import Glibc

enum Terminal {
    /// The width in columns; nil if standard output is not a terminal.
    static var width: Int? {
        var size = winsize()
        guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0 else { return nil }
        return size.ws_col > 0 ? Int(size.ws_col) : .max
    }
}
