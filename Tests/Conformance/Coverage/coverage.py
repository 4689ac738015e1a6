#!/usr/bin/env python3
"""coverage.py: which tests prove which promise of etcd's interface; writes Coverage.md and Rules.md.

    coverage.py            regenerates both pages
    coverage.py --check    reports problems with them, and exits with status 1 if there are any

Belongs here: finding evidence in the sources of tests. Never here: promises (coverage.tsv: RPCs and errors;
rules.tsv: rules), tests. A rule's evidence is a test that names it; that of an error a test that holds its
text, or a constant or a case that stands for it; that of an RPC a test that calls it. A row without evidence
needs a reason in its list. Standard library only.
"""

from __future__ import annotations

import ast
import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
DOCUMENTATION = ROOT / "Tests/Conformance/Coverage"
SHOWN_MAX = 4  # of an RPC or an error: some have hundreds
RULE = re.compile(r"(?<![A-Za-z0-9])([GRPDTCWLAMKXS]\d{1,2})(?![A-Za-z0-9])")


@dataclass
class Test:
    """One test: where it is, what it is called, and its source."""

    file: str
    name: str
    text: str

    @property
    def label(self) -> str:
        return f"{self.file}: {self.name}"

    @property
    def words(self) -> str:
        """The name as the pages show it: a Python function in a code span, so that readers can search for it."""
        return f"`{self.name}`" if self.file.endswith(".py") else self.name


@dataclass
class Row:
    """One promise."""

    kind: str
    name: str
    evidence: list[str]  # regular expressions, beside what its kind is looked for by
    reason: str
    source: str = ""  # of a rule: how it is known
    text: str = ""  # of a rule: what it says
    tests: list[Test] = field(default_factory=list)


def fields(name: str) -> list[list[str]]:
    """The rows of a list, `-` as nothing."""
    return [["" if field == "-" else field for field in line.split("\t")]
            for line in (DOCUMENTATION / name).read_text().splitlines()
            if line and not line.startswith("#")]


def read_rows() -> list[Row]:
    rows = [Row(kind, name, evidence.split(), reason)
            for kind, name, evidence, reason in fields("coverage.tsv")]
    return rows + [Row("rule", name, [], reason, source, text)
                   for name, source, reason, text in fields("rules.tsv")]


def python_tests() -> list[Test]:
    """Functions that begin with test_, each with the parameters that decorate it."""
    tests = []
    for path in sorted((ROOT / "Tests/Conformance").glob("test_*.py")):
        # It names promises to test this script.
        if path.name == "test_coverage.py":
            continue
        source = path.read_text()
        lines = source.splitlines()
        for node in ast.parse(source).body:
            if isinstance(node, ast.FunctionDef) and node.name.startswith("test_"):
                first = min([node.lineno, *(d.lineno for d in node.decorator_list)])
                text = "\n".join(lines[first - 1:node.end_lineno])
                # What a name holds between underscores are words too; `a5` in it is rule A5.
                words = re.sub(r"\b[a-z]\d{1,2}\b", lambda found: found[0].upper(),
                               node.name.replace("_", " "))
                tests.append(Test(path.name, node.name, f"{words}\n{text}"))
    return tests


def tour_tests() -> list[Test]:
    """The scenarios of tour.txt, as etcdctl goes through them."""
    pieces = re.split(r"^== (.*)$", (ROOT / "Tests/Conformance/tour.txt").read_text(),
                      flags=re.MULTILINE)
    return [Test("tour.txt", name.split(" [")[0], text)
            for name, text in zip(pieces[1::2], pieces[2::2], strict=True)]


def swift_tests() -> list[Test]:
    """What stands between one @Test and the next one."""
    tests = []
    for path in sorted(ROOT.glob("Tests/*Tests/**/*Tests.swift")):
        # A table of texts shows none of them at work.
        if path.name == "ErrorMapTests.swift":
            continue
        for piece in re.split(r"^\s*@Test\b", path.read_text(), flags=re.MULTILINE)[1:]:
            name = re.search(r'"((?:[^"\\]|\\.)*)"', piece) or re.search(r"func (\w+)", piece)
            tests.append(Test(path.name, name[1] if name else "?", piece))
    return tests


def constants() -> dict[str, list[str]]:
    """By an error's text: the names that stand for it in conformance tests."""
    names: dict[str, list[str]] = {}
    for path in sorted((ROOT / "Tests/Conformance").glob("*.py")):
        for name, double, single in re.findall(
                r"""^([A-Z_]+)\s*=\s*(?:\(\s*"\w+",\s*)?(?:"([^"]+)"|'([^']+)')\)?""",
                path.read_text(), re.MULTILINE):
            names.setdefault(double or single, []).append(name)
    return names


def cases() -> dict[str, str]:
    """By an error's text: the name of its case in Swift."""
    found = re.findall(r'case (\w+)\s*=\s*"([^"]+)"',
                       (ROOT / "Sources/Etcd/ErrorMap.swift").read_text())
    return {text: name for name, text in found}


def case_pattern(name: str) -> str:
    """Not of a member of a value, nor of a case with values, which have the names of some."""
    return rf"(?<![\w)\]\\?])\.{name}\b(?!\()|EtcdError\.{name}\b"


def find(rows: list[Row]) -> None:
    """Gives each row its tests."""
    tests = python_tests() + tour_tests() + swift_tests()
    named, swift = constants(), cases()
    rules = {test.label: set(RULE.findall(test.text)) for test in tests}
    for row in rows:
        if row.kind == "rule":
            row.tests = [test for test in tests if row.name in rules[test.label]]
            continue
        # Each with a word that it can't do without: to look for that alone takes far less time.
        looks = [("", pattern) for pattern in row.evidence]
        looks += [(name, rf"\b{name}\b") for name in named.get(row.name, [])]
        if row.kind == "error" and not row.evidence:
            looks.append((row.name, re.escape(row.name)))
        case = [(name, case_pattern(name)) for name in [swift.get(row.name)] if name]
        row.tests = [test for test in tests if any(
            word in test.text and re.search(pattern, test.text)
            for word, pattern in (looks + case if test.file.endswith(".swift") else looks))]


HEADINGS = {
    "rpc": ("RPCs", "These tests call the RPC."),
    "error": ("Errors", "In these tests, a client or a caller receives the error."),
}
LETTERS = {
    "G": "General", "R": "Range", "P": "Put", "D": "DeleteRange", "T": "Txn", "C": "Compact", "W": "Watch",
    "L": "Lease", "A": "Auth", "M": "Maintenance", "K": "Cluster", "X": "Lock and Election", "S": "Storage",
}


def coverage_page(rows: list[Row]) -> str:
    rows = [row for row in rows if row.kind != "rule"]
    tested = sum(bool(row.tests) for row in rows)
    lines = [
        "# Coverage", "",
        "This page lists the tests that cover each RPC and each error of etcd's API. [Rules](Rules.md) does the "
        "same for etcd's behavior.", "",
        "`Tests/Conformance/Coverage/coverage.py` generates it from the test sources and from "
        "`Tests/Conformance/Coverage/coverage.tsv`, "
        "which lists the RPCs and errors and says why some have no test. A test fails if this page is out of "
        "date, or if an entry has neither a test nor a reason.", "",
        f"{tested} of {len(rows)} RPCs and errors have tests.", ""]
    for kind, (heading, told) in HEADINGS.items():
        lines += [f"## {heading}", "", told, "", "| Name | Tests |", "|---|---|"]
        for row in rows:
            if row.kind == kind:
                lines.append(f"| {cell(f'`{row.name}`')} | {evidence(row)} |")
        lines.append("")
    return "\n".join(lines)


def rules_page(rows: list[Row]) -> str:
    rules = [row for row in rows if row.kind == "rule"]
    tested = sum(bool(rule.tests) for rule in rules)
    lines = [
        "# Rules", "",
        "This page specifies etcd's behavior as numbered rules, each with the tests that cover it. "
        "[Compatibility](../../../Documentation/clients/Compatibility.md) lists where Martlet differs. "
        "Comments cite a rule as \"Rules.md W20\" or "
        "\"(W20)\", and a whole section as \"Rules.md W\". Tests have the rule's number in their name or in a "
        "comment.", "",
        "A rule's source is *seen* if it was observed on a running etcd 3.5.16, and *read* if it comes from etcd's "
        "source code. The files and symbols are those of 3.5.16 unless another release is given. Behavior that is "
        "specific to some releases has their version numbers; 3.6+ means 3.6 and later.", "",
        "`Tests/Conformance/Coverage/coverage.py` generates this page from "
        "`Tests/Conformance/Coverage/rules.tsv` and the test sources. "
        f"{tested} of {len(rules)} rules have tests. Tests are grouped by file and separated by slashes.", ""]
    for letter, heading in LETTERS.items():
        lines += [f"## {letter}: {heading}", "", "| | Rule | Source | Tests |", "|---|---|---|---|"]
        lines += [f"| {rule.name} | {cell(rule.text)} | {rule.source} | {all_evidence(rule)} |"
                  for rule in rules if rule.name.startswith(letter)]
        lines.append("")
    return "\n".join(lines)


def all_evidence(rule: Row) -> str:
    """Every test of a rule, each file named once."""
    files: dict[str, list[str]] = {}
    for test in rule.tests:
        files.setdefault(test.file, []).append(cell(test.words))
    return "<br>".join(f"{file}: {' / '.join(names)}" for file, names in files.items()) or no_evidence(rule)


def evidence(row: Row) -> str:
    """The first tests of an RPC or an error."""
    if not row.tests:
        return no_evidence(row)
    shown = "; ".join(cell(f"{test.file}: {test.words}") for test in row.tests[:SHOWN_MAX])
    more = len(row.tests) - SHOWN_MAX
    return shown + (f"; and {more} more" if more > 0 else "")


def no_evidence(row: Row) -> str:
    return f"*none: {cell(row.reason)}*"


def cell(text: str) -> str:
    return text.replace("|", "\\|")


def main() -> int:
    rows = read_rows()
    find(rows)
    faults = [f"{row.kind} {row.name}: neither a test nor a reason"
              for row in rows if not row.tests and not row.reason]
    faults += [f"{row.kind} {row.name}: has tests, so its reason is out of date"
               for row in rows if row.tests and row.reason]
    for name, written in [("Coverage.md", coverage_page(rows)), ("Rules.md", rules_page(rows))]:
        page = DOCUMENTATION / name
        if "--check" not in sys.argv:
            page.write_text(written)
        elif not page.exists() or page.read_text() != written:
            faults.append(f"{name} is stale: run Tests/Conformance/Coverage/coverage.py")
    print("\n".join(faults) or "every RPC, error and rule has a test or a reason")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
