// LineEditor.swift: a line that a person types, with history and completion of names.
// Belongs here: libedit, where it is installed. Never here: what the words are (ShellSession.swift).
// Source: editline(3), readline compatibility. It is loaded when a prompt needs it: a server does not, and no package
// of the system has to be there for it.

internal import Glibc
internal import Offline
internal import Synchronization

/// What a read of the shell's input has given.
enum ShellInput {
    case line(String)
    /// Ctrl-C.
    case interrupted
    /// A script has nothing more for now.
    case paused
    case end
}

/// Reads lines from a terminal; confined to one thread.
final class LineEditor {
    private typealias Text = UnsafeMutablePointer<CChar>
    private typealias ReadLine = @convention(c) (UnsafePointer<CChar>) -> Text?
    private typealias AddHistory = @convention(c) (UnsafePointer<CChar>) -> Int32
    private typealias NextWord = @convention(c) (UnsafePointer<CChar>?, Int32) -> Text?
    private typealias NextCharacter = @convention(c) (UnsafeMutableRawPointer?) -> Int32

    /// What can be completed, and what is left of it for the text that libedit asks about.
    private static let words = Mutex((all: [String](), found: [String]()))

    private static let wasInterrupted = Atomic(false)

    private let clearsOnInterrupt: Bool
    private let readLine: ReadLine?
    private let addHistory: AddHistory?

    /// - Parameters:
    ///   - words: what can be completed.
    ///   - clearsOnInterrupt: whether Ctrl-C at the prompt discards the line; otherwise it ends the process.
    init(words: [String], clearsOnInterrupt: Bool) {
        self.clearsOnInterrupt = clearsOnInterrupt
        let library = dlopen("libedit.so.2", RTLD_NOW)
        func function<Function>(_ name: String) -> Function? {
            dlsym(library, name).map { unsafeBitCast($0, to: Function.self) }
        }
        guard library != nil else {
            (readLine, addHistory) = (nil, nil)
            return
        }
        (readLine, addHistory) = (function("readline"), function("add_history"))
        // So that letters beyond ASCII count as one.
        setlocale(LC_CTYPE, "")
        Self.words.withLock { $0.all = words }
        let next: NextWord = { LineEditor.next($0, isFirst: $1 == 0) }
        dlsym(library, "rl_completion_entry_function")?.assumingMemoryBound(to: NextWord?.self)
            .pointee = next
        guard clearsOnInterrupt else { return }
        // libedit's own function would read again after a signal.
        let character: NextCharacter = { _ in LineEditor.nextCharacter() }
        dlsym(library, "rl_getc_function")?.assumingMemoryBound(to: NextCharacter?.self).pointee =
            character
    }

    /// The next code point that is typed; -1 at the end, and after Ctrl-C.
    private static func nextCharacter() -> Int32 {
        var bytes: [UInt8] = []
        while !wasInterrupted.load(ordering: .relaxed) {
            var byte: UInt8 = 0
            let count = Glibc.read(STDIN_FILENO, &byte, 1)
            if count < 0, errno == EINTR { continue }
            guard count == 1 else { break }
            bytes.append(byte)
            guard bytes.count >= min(4, (~bytes[0]).leadingZeroBitCount) else { continue }
            return Int32(String(decoding: bytes, as: UTF8.self).unicodeScalars.first?.value ?? 0)
        }
        return -1
    }

    /// The next word that a text may be the beginning of; the caller frees it.
    private static func next(_ text: UnsafePointer<CChar>?, isFirst: Bool) -> Text? {
        let start = text.map { String(cString: $0).lowercased() } ?? ""
        let word = words.withLock { words in
            if isFirst { words.found = words.all.filter { $0.lowercased().hasPrefix(start) } }
            return words.found.popLast()
        }
        return word.flatMap { strdup($0) }
    }

    /// The next line.
    func read(_ prompt: String) -> ShellInput {
        guard clearsOnInterrupt else { return line(prompt).map(ShellInput.line) ?? .end }
        Self.wasInterrupted.store(false, ordering: .relaxed)
        // Without SA_RESTART, so that the read ends.
        var (action, original) = (sigaction(), sigaction())
        action.__sigaction_handler.sa_handler = { _ in
            LineEditor.wasInterrupted.store(true, ordering: .relaxed)
        }
        sigaction(SIGINT, &action, &original)
        defer { sigaction(SIGINT, &original, nil) }
        let line = line(prompt)
        let isInterrupted = Self.wasInterrupted.load(ordering: .relaxed)
        if line == nil || isInterrupted { Console.printLine("") }
        return isInterrupted ? .interrupted : line.map(ShellInput.line) ?? .end
    }

    private func line(_ prompt: String) -> String? {
        guard let readLine else {
            Console.write(Array(prompt.utf8))
            var text = ""
            while let scalar = UInt32(exactly: Self.nextCharacter()).flatMap(Unicode.Scalar.init) {
                guard scalar != "\n" else { return text }
                text.unicodeScalars.append(scalar)
            }
            return nil
        }
        guard let line = readLine(prompt) else { return nil }
        defer { free(line) }
        if line.pointee != 0 { _ = addHistory?(line) }
        return String(cString: line)
    }
}
