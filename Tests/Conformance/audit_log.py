"""audit_log.py: a server with an audit log, and the records in it.

Belongs here: what several test files share. Never here: tests (test_audit.py).
"""

from __future__ import annotations

import json
from pathlib import Path

from cluster import wait_until
from server import Server

HANDLED = "/etcdserverpb."


class Audited(Server):
    def __init__(self, *flags: str, **more) -> None:
        self.flags_given = flags
        super().__init__(flags, start=False, **more)
        self.audit = self.folder / "audit.log"
        self.flags = [f"--martlet-audit-log={self.audit}", *flags]
        self.start()

    def records(self, path: Path | None = None) -> list[dict]:
        return [json.loads(line) for line in (path or self.audit).read_text().splitlines()]

    def wait_for(self, rpc: str, count: int = 1, event: str = "call") -> list[dict]:
        def found() -> list[dict]:
            return [r for r in self.records()
                    if r["event"] == event and r["rpc"] == HANDLED + rpc]
        return wait_until(lambda: (f := found()) if len(found()) >= count else None,
                          f"{count} records of {rpc}", 10)
