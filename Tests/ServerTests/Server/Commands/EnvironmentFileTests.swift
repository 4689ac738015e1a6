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

    @Test func commentsAfterValuesAreFound() {
        let text = """
            # ETCD_A=1 # unused
            ETCD_B=1 # one
            ETCD_C="1" # "one"
            ETCD_D= #none
            ETCD_E=a,\\
            b\t#two
            ETCD_F="a # b"
            ETCD_G=a#b
            OTHER=1 # one
            """
        #expect(
            EnvironmentFile.variablesWithComments(in: text) == [
                "ETCD_B", "ETCD_C", "ETCD_D", "ETCD_E",
            ])
    }

    @Test func malformedLinesAreFound() {
        let text = """
            ETCD_A secret
            ETCD_B="open
            ETCD_C=“curly”
            ETCD_D="closed"
            ETCD_E=it's
            ETCD_F=
            ETCD_G="a" ; comment
            OTHER='open
            nothing
            """
        #expect(
            EnvironmentFile.malformedLines(in: text) == [
                "ETCD_A has no =", "the quote of ETCD_B does not end on its line",
                "ETCD_C has typographic quotes", "text follows the closing quote of ETCD_G",
                "the quote of OTHER does not end on its line",
            ])
    }

    @Test func aHashAfterAnEscapedQuoteIsNoComment() {
        let text = #"ETCD_A="a\"b # c\\ \d""#
        #expect(EnvironmentFile.variables(in: text) == ["ETCD_A": #"a"b # c\ \d"#])
        #expect(EnvironmentFile.variablesWithComments(in: text).isEmpty)
        #expect(EnvironmentFile.malformedLines(in: text).isEmpty)
        // Single quotes have no escapes.
        #expect(EnvironmentFile.variablesWithComments(in: #"ETCD_A='a\' # c'"#) == ["ETCD_A"])
    }

    @Test func aQuotedValueMaySpanLines() {
        let text = "ETCD_A=\"a=1,\n\nb=2\"\nETCD_B='c\nd # e' \nETCD_C=\"f\\\ng\"\n"
        #expect(
            EnvironmentFile.variables(in: text) == [
                "ETCD_A": "a=1,\n\nb=2", "ETCD_B": "c\nd # e", "ETCD_C": "fg",
            ])
        #expect(EnvironmentFile.variablesWithComments(in: text).isEmpty)
        #expect(EnvironmentFile.malformedLines(in: text).isEmpty)
        #expect(EnvironmentFile.setting("A", to: "3", in: "A='1,\n2'\nB=1\n") == "A=3\nB=1\n")
    }

    @Test func aQuoteThatEnclosesTooMuchIsFound() {
        for value in [
            "'a\r\nb'\r\n", "'a\nETCD_B=b'", "'a\n# the members'", "'a\nb' # c", #""a\""#,
        ] {
            #expect(
                EnvironmentFile.malformedLines(in: "ETCD_A=\(value)") == [
                    "the quote of ETCD_A does not end on its line"
                ])
        }
    }

    @Test func onlyACommentMayEndInABackslashAndCRLF() {
        let text = "\u{feff}# C:\\\r\nETCD_A='1'\r\n ; D:\\\r\nETCD_B=2\r\n"
        #expect(!EnvironmentFile.continuesLineWithCRLF(text))
        #expect(EnvironmentFile.malformedLines(in: text).isEmpty)
        #expect(EnvironmentFile.variables(in: text) == ["ETCD_A": "1", "ETCD_B": "2"])
        for value in ["a\\\r\nb", "\"a\\\r\nb\"", "a\\\n#b\\\r\nc"] {
            #expect(EnvironmentFile.continuesLineWithCRLF("ETCD_A=\(value)"))
        }
    }

    @Test func aContinuedValueTakesTheNextLineWhateverItIs() {
        let text = "ETCD_A=a,\\\n# b,\\\nc\nETCD_B=d\\\n\nETCD_C=e\n"
        #expect(
            EnvironmentFile.variables(in: text) == [
                "ETCD_A": "a,# b,c", "ETCD_B": "d", "ETCD_C": "e",
            ])
        #expect(EnvironmentFile.variablesWithComments(in: text) == ["ETCD_A"])
    }

    @Test func aCarriageReturnBeforeALineFeedIsFound() {
        #expect(EnvironmentFile.errors(inValuesOf: ["ETCD_NAME": "a\r\n"]).count == 1)
    }

    @Test func valuesThatOnlyResembleCommentsAreAccepted() {
        let environment = ["ETCD_NAME": "#a#b", "ETCD_DISCOVERY_PASSWORD": "a #b", "PS1": "# "]
        #expect(EnvironmentFile.errors(inValuesOf: environment).isEmpty)
    }

    @Test func settingAVariableKeepsAllOtherLines() {
        #expect(
            EnvironmentFile.setting("A", to: "2", in: "#A=0\n\nexport A=1\nAB=1\n")
                == "#A=0\n\nexport A=2\nAB=1\n")
    }
}
