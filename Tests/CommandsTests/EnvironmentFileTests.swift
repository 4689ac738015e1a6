// EnvironmentFileTests.swift: files of variables as people save them.
// Belongs here: their syntax. Never here: which files are read.

import Testing

@testable import Commands
@testable import Host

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

    @Test(arguments: [
        (#"ETCD_A="a # b""#, "a # b"), ("ETCD_A=a#b", "a#b"), ("ETCD_A=it's", "it's"),
        ("ETCD_A=", ""), ("# ETCD_A=0 # unused\nOTHER=1 # one\nnothing\nETCD_A = 1 ", "1"),
        (#"ETCD_A="a\"b # c\\ \d""#, #"a"b # c\ \d"#), (#"ETCD_A="a" 'b'"#, "ab"),
        ("ETCD_A=\"a=1,\n\nb=2\"\n", "a=1,\n\nb=2"), ("ETCD_A='c\nd # e' \n", "c\nd # e"),
        ("ETCD_A=\"f\\\ng\"\n", "fg"), ("ETCD_A=d\\\n\nETCD_B=e\n", "d"),
        (#"ETCD_A=a\-b"#, "a-b"), ("ETCD_A=a\\\\\nETCD_B=b", "a\\"),
        ("\u{feff}# C:\\\r\n ; D:\\\r\nETCD_A='1'\r\n", "1"), ("# caf\u{fffd}\nETCD_A=1", "1"),
        ("ETCD_A=a,\n# comment\nETCD_B=b", "a,"), ("ETCD_A=1\nexport ETCD_A ETCD_B", "1"),
        ("ETCD_INITIAL_CLUSTER=N1=x,\\\nN2=y\nETCD_A=jwt,\\\nttl=1m", "jwt,ttl=1m"),
    ])
    func aValidFileHasNoErrors(text: String, value: String) {
        #expect(EnvironmentFile.variables(in: text)["ETCD_A"] == value)
        #expect(EnvironmentFile.errors(in: text, of: "f") == [])
    }

    private static let mistakes: [(String, [String])] = [
        (
            "the # comment after ETCD_A",
            [
                "ETCD_A=1 # one", #"ETCD_A="1" # "one""#, "ETCD_A= #none", "ETCD_A=a,\\\nb\t#two",
                #"ETCD_A='a\' # c'"#, "ETCD_A='a\nb' # c",
            ]
        ),
        ("ETCD_A has no =", ["ETCD_A secret", "ETCD_A: secret=1"]),
        (
            "does not end on its line",
            [
                "OTHER='secret", "ETCD_A='a\nETCD_B=b'", "ETCD_A='a\n# the members'",
                #"ETCD_A="a\""#, "ETCD_A=\"a\"\"\nETCD_B=b", "ETCD_A='a\nAWS_REGION=x'",
            ]
        ),
        ("a backslash joins", ["ETCD_A=a \\\nETCD_B=b", "ETCD_A=a,\\\n# b,\\\nc"]),
        ("a backslash joins", ["ETCD_A=/x\\\nGOGC=50"]), ("a final", ["ETCD_A=a,\n# b,\nc"]),
        ("after a CR", ["ETCD_A=a\\\r\nb", "ETCD_A=\"a\\\r\nb\"", "ETCD_A='a\r\nb'\r\n"]),
        ("a final backslash", ["ETCD_A=a,\\ \nb", "ETCD_A=a=1,\nb=2", "ETCD_A=a\n,b"]),
        ("shares its line", ["ETCD_A=a ETCD_B=b"]), ("from AWS_KEY", ["export AWS_KEY=secret"]),
        ("write ETCD_DATA_DIR", ["--data-dir=secret", "data-dir=/x"]),
        ("does not expand", ["ETCD_A=$(hostname)", #"ETCD_A="/x/${ETCD_NAME}""#]),
        ("does not expand", ["ETCD_A=$HOSTNAME", "ETCD_A=`hostname`", "ETCD_A=%H"]),
        ("does not expand", [#"DAEMON_ARGS="--name $HOSTNAME""#, "ETCD_A=/x$H"]),
        ("a stray quote", ["ETCD_A=/x\"", "ETCD_A=/x;", "ETCD_A=/x ; old"]),
        ("has no effect", ["Environment=ETCD_A=secret", "declare -x ETCD_A=1", "etcd_a=1"]),
        ("is a flag", ["--data-dir secret", "data-dir: secret"]),
        ("shares", ["ETCD_A=a\tETCD_B=b"]),
        ("typographic quotes", ["ETCD_A=“secret”"]),
        ("text follows the closing quote", [#"ETCD_A="a" ; comment"#]),
        ("before 254 ignores ETCD_A", ["# old \\\nETCD_A=1"]),
        ("is not UTF-8", ["OTHER=caf\u{fffd}"]),
        ("begins or ends with", ["ETCD_A=/x\u{a0}", "ETCD_A='/x\n'"]),
        (
            "systemd ignores 1 line",
            ["export ETCD_A=1", "\u{feff}ETCD_A=1", "\u{a0}ETCD_A=1", "ETCD_A\u{a0}=1"]
        ),
    ]

    @Test(arguments: mistakes) func aMistakeIsReportedOnce(message: String, texts: [String]) {
        for text in texts {
            let errors = EnvironmentFile.errors(in: text, of: "f")
            #expect(errors.map { $0.contains(message) } == [true], "\(text): \(errors)")
            #expect(!errors.joined().contains("secret"))
        }
    }

    @Test func aCarriageReturnBeforeALineFeedIsFound() {
        #expect(EnvironmentFile.errors(inValuesOf: ["ETCD_NAME": "a\r\n"]).count == 1)
    }

    @Test(arguments: [("$SECRET", 1), ("`cat /x`", 1), ("ab$cd", 0), ("'$ab'", 0)])
    func aSecretThatIsAnExpansionIsReported(value: String, count: Int) {
        let text = "AWS_SECRET_ACCESS_KEY=\(value)\n"
        #expect(EnvironmentFile.errors(in: text, of: "file").count == count)
    }

    @Test func valuesThatOnlyResembleCommentsAreAccepted() {
        let environment = ["ETCD_NAME": "#a#b", "ETCD_DISCOVERY_PASSWORD": "a #b", "PS1": "# "]
        #expect(EnvironmentFile.errors(inValuesOf: environment).isEmpty)
    }

    @Test(arguments: ["", "a-1", "it's", "a #b", #"a\b$c"#, #"'"$x\"#])
    func aQuotedValueIsReadUnchanged(value: String) {
        aValidFileHasNoErrors(text: "ETCD_A=\(EnvironmentFile.quoted(value))", value: value)
    }

    @Test func argumentsAreSplitOutsideQuotes() {
        #expect(EnvironmentFile.words(of: " --a 'b c'\t--d=\"e f\"") == ["--a", "b c", "--d=e f"])
        #expect(EnvironmentFile.words(of: #"a\ b "o'b" '' "#) == ["a b", "o'b", ""])
    }

    @Test func settingAVariableKeepsAllOtherLines() {
        #expect(EnvironmentFile.setting("A", to: "3", in: "A='1' USER=root") == nil)
        #expect(EnvironmentFile.setting("A", to: "3", in: "A='1' # hosts") == nil)
        #expect(
            EnvironmentFile.setting("A", to: "2", in: "#A=0\n\nexport A=1\nAB=1\n")
                == "#A=0\n\nexport A=2\nAB=1\n")
        #expect(EnvironmentFile.setting("A", to: "3", in: "A='1,\n2'\nB=1\n") == "A=3\nB=1\n")
        #expect(EnvironmentFile.setting("A", to: "3", in: "A='1\nB=1\n") == nil)
        #expect(EnvironmentFile.setting("A", to: "3", in: "A='1,\n# two\n2'\n") == nil)
    }
}
