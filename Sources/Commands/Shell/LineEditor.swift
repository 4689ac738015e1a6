// LineEditor.swift: interactive line input, with history and name completion.
// Belongs here: using libedit if it is installed. Never here: the words to complete (ShellSession.swift).
// Source: editline(3), readline compatibility. It is loaded only for a prompt, so the server does not depend on it.

internal import Glibc
internal import Offline
internal import Synchronization

enum ShellInput {
    case line(String)
    /// Ctrl-C.
    case interrupted
    /// Piped input has no further line available yet.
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

    /// All completion candidates, and the matches not yet returned for libedit's current request.
    private static let words = Mutex((all: [String](), found: [String]()))

    private static let wasInterrupted = Atomic(false)

    /// The terminal's settings before libedit changes them; set before the signal handler that reads them exists.
    private static let originalTerminal = Mutex(termios())

    private let clearsOnInterrupt: Bool
    private let readLine: ReadLine?
    private let addHistory: AddHistory?

    /// - Parameter words: the completion candidates.
    /// - Parameter clearsOnInterrupt: whether Ctrl-C at the prompt discards the line instead of exiting.
    init(words: [String], clearsOnInterrupt: Bool) {
        self.clearsOnInterrupt = clearsOnInterrupt
        let library = dlopen("libedit.so.2", RTLD_NOW)
        func function<Function>(_ name: String) -> Function? {
            dlsym(library, name).map { unsafeBitCast($0, to: Function.self) }
        }
        guard library != nil else {
            readLine = nil
            addHistory = nil
            return
        }
        readLine = function("readline")
        addHistory = function("add_history")
        // Makes libedit treat a multibyte character as one character.
        setlocale(LC_CTYPE, "")
        Self.words.withLock { $0.all = words }
        let next: NextWord = { LineEditor.next($0, isFirst: $1 == 0) }
        dlsym(library, "rl_completion_entry_function")?.assumingMemoryBound(to: NextWord?.self)
            .pointee = next
        Self.originalTerminal.withLock { _ = tcgetattr(STDIN_FILENO, &$0) }
        // libedit's default read function would retry after a signal, hiding Ctrl-C.
        let character: NextCharacter = { _ in LineEditor.nextCharacter() }
        dlsym(library, "rl_getc_function")?.assumingMemoryBound(to: NextCharacter?.self).pointee =
            character
    }

    /// The next code point typed; -1 at end of input or after Ctrl-C.
    private static func nextCharacter() -> Int32 {
        // Replaces the handler that libedit installs for each line, which terminates the whole process group.
        signal(SIGTERM) { number in
            LineEditor.originalTerminal.withLock { _ = tcsetattr(STDIN_FILENO, TCSANOW, &$0) }
            signal(number, nil)
            raise(number)
        }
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

    /// The next completion that starts with `text`; the caller frees it.
    private static func next(_ text: UnsafePointer<CChar>?, isFirst: Bool) -> Text? {
        let start = text.map { String(cString: $0).lowercased() } ?? ""
        let word = words.withLock { words in
            if isFirst { words.found = words.all.filter { $0.lowercased().hasPrefix(start) } }
            return words.found.popLast()
        }
        return word.flatMap { strdup($0) }
    }

    func read(_ prompt: String) -> ShellInput {
        guard clearsOnInterrupt else { return line(prompt).map(ShellInput.line) ?? .end }
        Self.wasInterrupted.store(false, ordering: .relaxed)
        // Without SA_RESTART, so that Ctrl-C interrupts the read.
        var action = sigaction()
        var original = sigaction()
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
