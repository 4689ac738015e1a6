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
