// EnvironmentFileTests.swift: files of variables as people save them.
// Belongs here: their syntax. Never here: which files are read.

import Testing

@testable import Commands
@testable import Server

@Suite struct EnvironmentFileTests {
    @Test func commentsQuotesAndContinuedLinesAreRead() {
        let text = """
            # A=0
            A=1
              export B = "two words"\u{20}
            ;C=3
            D='x=y'
            E=a,\\
            b
            A=2
            nothing
            """
        #expect(
            EnvironmentFile.variables(in: text) == [
                "A": "2", "B": "two words", "D": "x=y", "E": "a,b",
            ])
    }

    @Test func settingAVariableKeepsAllOtherLines() {
        #expect(
            EnvironmentFile.setting("A", to: "2", in: "#A=0\n\nexport A=1\nAB=1\n")
                == "#A=0\n\nexport A=2\nAB=1\n")
    }
}
