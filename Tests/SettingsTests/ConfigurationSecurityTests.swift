// ConfigurationSecurityTests.swift: security settings in the wrong place, and secrets among the settings.
// Belongs here: what ends the start, what is shown. Never here: what the settings do.

import Testing

@testable import Settings
@testable import SettingsTestSupport

@Suite struct ConfigurationSecurityTests {
    private func problem(_ yaml: String) -> String {
        configurationError(yaml: yaml).map { "\($0)" } ?? ""
    }

    @Test(
        "file: a security setting that would be ignored fails startup, and its location is named",
        arguments: [
            ("client-cert-auth: true", "client-cert-auth in the section client-transport-security"),
            ("trusted-ca-file: ca", "trusted-ca-file in the section client-transport-security"),
            ("peer-cert-allowed-cn: a", "allowed-cn in the section peer-transport-security"),
            ("CLIENT_CERT_AUTH: true", "client-cert-auth in the section client-"),
            ("ETCD_CLIENT_CERT_AUTH: true", "client-cert-auth in the section client-"),
            ("cipher-suite: x", "cipher-suites at the top level"),
            ("client-crl-file: crl", "works only without --config-file"),
            ("client-transport-security: true", "it is a section"),
            ("client-transport-security: {tls-min-version: TLS1.3}", "at the top level"),
            ("client-transport-security: {data-dir: d}", "data-dir at the top level"),
            ("client-transport-security: {client-cert-aut: true}", "as client-cert-auth in"),
            (
                "client-transport-security: {ca-file: ca}",
                "are cert-file, key-file, trusted-ca-file"
            ),
            ("client-transport-security: {allowed-cn: a}", "section peer-transport-security"),
            ("peer-transport-security: {peer-client-cert-auth: true}", "as client-cert-auth in"),
            ("peer-transport-securty: {trusted-ca-file: ca}", "section peer-transport-security"),
            ("tls: {client-cert-auth: true}", "section client-transport-security"),
        ])
    func misplaced(yaml: String, advice: String) {
        #expect(problem(yaml).contains("would be ignored"))
        #expect(problem(yaml).contains(advice))
    }

    @Test("file: each key of a security section is refused by its flag's name at the top level")
    func everyFlag() {
        for flag in FlagTable.security where flag.key != flag.name && flag.formerNames.isEmpty {
            #expect(problem("\(flag.name): true").contains("\(flag.name) would be ignored"))
        }
    }

    @Test(
        "file: an unknown key that is not about security only causes a warning",
        arguments: [
            "client-cert-auth: false", "trusted-ca-file: ''", "core: 1", "log-file: x",
            "peer-transport-security: {peer-client-cert-auth: false}",
            "client-cert-auth: yes\nclient-transport-security: {client-cert-auth: true}",
        ])
    func harmless(yaml: String) throws {
        let loaded = try loadConfiguration("--config-file=c", files: ["c": yaml])
        #expect(loaded.warnings.first?.hasPrefix("unknown key") == true)
    }

    @Test("secrets: a command line is shown with public values only")
    func commandLine() {
        let shown = Flag.redacting([
            "etcd", "--name", "n1", "--discovery", "https://d/SECRET", "-discovery-token=SECRET",
            "--pre-vote", "--discovery-user=u:SECRET", "--initial-cluster-token=SECRET",
            "--listen-client-urls=http://u:SECRET@h:1", "--data-dir=/d", "--no-such=SECRET",
        ])
        #expect(
            shown == [
                "etcd", "--name", "n1", "--discovery", "[redacted]", "-discovery-token=[redacted]",
                "--pre-vote", "--discovery-user=[redacted]", "--initial-cluster-token=[redacted]",
                "--listen-client-urls=[redacted]", "--data-dir=/d", "[redacted]",
            ])
    }

    @Test("secrets: a new flag that takes free text is hidden")
    func hiddenByDefault() {
        let flag = Flag("martlet-new", default: "", group: .other, value: .anyText, help: "")
        #expect(flag.shown("value") == Flag.redacted)
    }

    @Test("secrets: no flag repeats the password of a URL in an error or a warning")
    func errors() {
        for flag in FlagTable.all where !["config-file", "version"].contains(flag.name) {
            let said: String
            do throws(ConfigurationError) {
                said = try loadConfiguration("--\(flag.name)=https://u:SECRET@h:1/p").warnings
                    .joined()
            } catch {
                said = "\(error)"
            }
            #expect(!said.contains("SECRET"), "--\(flag.name)")
        }
        for words in [("--discovery=", "https://d/SECRET"), ("--discovery-password=a", "SECRET")] {
            #expect(configurationError(words.0, words.1) == .strayArgument(text: Flag.redacted))
        }
    }
}
