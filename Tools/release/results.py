"""results.py: the results of the release check's parts, which outlast a run, and their table.

Belongs here: the files, and which sources a result is about. Never here: running a part (runner.py).
"""

from __future__ import annotations

import hashlib
import json
import os
import subprocess
from dataclasses import asdict, dataclass
from pathlib import Path

PASSED, FAILED, NOT_RUN = "passed", "FAILED", "not run"


@dataclass(frozen=True)
class Result:
    outcome: str
    sources: str
    seconds: int = 0
    reason: str = ""


def current_sources() -> str:
    """The commit, followed by a digest of any uncommitted changes and new files."""
    def git(*arguments: str) -> bytes:
        return subprocess.run(["git", *arguments], stdout=subprocess.PIPE, check=True).stdout

    changes = git("diff", "--no-ext-diff", "--binary", "HEAD")
    for name in git("ls-files", "-z", "--others", "--exclude-standard").split(b"\0")[:-1]:
        path = Path(os.fsdecode(name))
        changes += name + (hashlib.sha256(path.read_bytes()).digest() if path.is_file() else b"")
    commit = git("rev-parse", "HEAD").decode()[:8]
    return f"{commit}+{hashlib.sha256(changes).hexdigest()[:8]}" if changes else commit


class Results:
    def __init__(self, folder: Path) -> None:
        self.folder, self.sources = folder, current_sources()
        for name in ("logs", "results"):
            (folder / name).mkdir(parents=True, exist_ok=True)

    def log(self, part: str) -> Path:
        return self.folder / "logs" / f"{part}.log"

    def __getitem__(self, part: str) -> Result:
        path = self.folder / "results" / f"{part}.json"
        return Result(**json.loads(path.read_text())) if path.exists() else Result(NOT_RUN, "", reason="not started")

    def __setitem__(self, part: str, result: Result) -> None:
        draft = self.folder / "results" / f"{part}.new"
        draft.write_text(json.dumps(asdict(result)))
        draft.replace(draft.with_suffix(".json"))

    def outcome(self, part: str) -> str:
        """A result for other sources says nothing about these."""
        return self[part].outcome if self[part].sources == self.sources else NOT_RUN

    def table(self, parts: list[str]) -> str:
        rows = [("Part", "Result", "Seconds", "Notes"), ("---", "---", "--:", "---")]
        for part in parts:
            result = self[part]
            is_outdated = result.sources != self.sources and result.outcome != NOT_RUN
            notes = f"{result.outcome} on {result.sources}" if is_outdated else result.reason
            rows.append((part, self.outcome(part), str(result.seconds or ""), notes.replace("|", "\\|")))
        width = max(len(row[0]) for row in rows)
        return "".join(f"| {part:{width}} | {outcome:7} | {seconds:>7} | {notes} |\n"
                       for part, outcome, seconds, notes in rows)
