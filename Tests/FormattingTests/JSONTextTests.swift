// JSONTextTests.swift: the escapes of each style.
// Belongs here: single strings. Never here: whole documents.

import Formatting
import Testing

@Suite("JSON text")
struct JSONTextTests {
    private func escaped(_ text: some Sequence<UInt8>, _ style: JSONText.Style) -> String {
        var bytes: [UInt8] = []
        Array(text).withUnsafeBufferPointer { JSONText.escape($0, style: style, to: &bytes) }
        return String(decoding: bytes, as: UTF8.self)
    }

    @Test("each style escapes its own characters")
    func styles() {
        let text = "a\"\n\u{8}<\u{85}\u{2028}é".utf8
        #expect(escaped(text, .minimal) == #"a\"\n\u0008<\#u{85}\#u{2028}é"#)
        #expect(escaped(text, .log) == #"a\"\n\u0008<\u0085\u2028é"#)
        #expect(escaped(text, .go) == #"a\"\n\b\u003c\#u{85}\u2028é"#)
    }

    @Test("each byte of invalid UTF-8 is replaced, and a valid U+FFFD is kept")
    func invalidBytes() {
        #expect(escaped([0xe2, 0x80, 0x61, 0xef, 0xbf, 0xbd], .go) == #"\ufffd\ufffda\#u{fffd}"#)
    }
}
