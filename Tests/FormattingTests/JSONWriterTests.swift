// JSONWriterTests.swift: commas, nesting, streaming and truncation.
// Belongs here: the syntax. Never here: escapes (JSONTextTests.swift).

import Formatting
import Testing

@Suite("JSON writer")
struct JSONWriterTests {
    @Test("commas separate fields and elements at every depth")
    func commas() {
        var json = JSONWriter()
        json.beginObject()
        json.splice([])
        json.number("a", -1)
        json.array("b\n", of: [["x", "y"], []]) { json, row in json.array(of: row) { $0.string($1) }
        }
        json.splice(Array(#""c":null"#.utf8))
        json.flag("d", true)
        let line = String(decoding: json.endLine(), as: UTF8.self)
        #expect(line == #"{"a":-1,"b\n":[["x","y"],[]],"c":null,"d":true}"# + "\n")
    }

    @Test("a comma is still written after the output was taken")
    func streaming() {
        var json = JSONWriter(.go)
        json.beginArray()
        json.literal("1")
        json.bytes = []
        json.string(utf8: [0x3c, 0xff])
        json.endArray()
        #expect(String(decoding: json.bytes, as: UTF8.self) == #","\u003c\ufffd"]"#)
    }

    @Test("a long string is truncated at a scalar boundary")
    func truncation() {
        var json = JSONWriter(textBytesMax: 2)
        json.text("ab", "aé")
        #expect(String(decoding: json.bytes, as: UTF8.self) == #""ab":"a…(cut)""#)
    }
}
