"""v2_accounts.py: the users, roles and credentials of API v2.

Belongs here: what several test files share. Never here: tests (test_v2_auth.py).
"""

from __future__ import annotations

import base64
import json

from v2 import V2


def basic(name: str, password: str) -> dict[str, str]:
    return {"Authorization": "Basic " + base64.b64encode(f"{name}:{password}".encode()).decode()}


ROOT = basic("root", "root-secret")


class Accounts:
    """/v2/auth of one member, asked by one user."""

    def __init__(self, endpoint: str, headers: dict[str, str] | None = None) -> None:
        self.v2 = V2(endpoint, headers)

    def __call__(self, method: str, path: str, body: object = None) -> tuple[int, object]:
        """Status and JSON of the answer, or its text."""
        text = body if body is None or isinstance(body, str) else json.dumps(body)
        reply = self.v2(method, "/v2/auth" + path, text, {"Content-Type": "application/json"})
        assert reply.headers["content-type"] == "application/json"
        return reply.status, json.loads(reply.text) if reply.text else ""

    def user(self, name: str, **fields: object) -> tuple[int, object]:
        return self("PUT", f"/users/{name}", {"user": name, **fields})

    def role(self, name: str, **fields: object) -> tuple[int, object]:
        return self("PUT", f"/roles/{name}", {"role": name, **fields})


def checked(accounts: Accounts) -> Accounts:
    """Switches checks on; returns how "root" asks."""
    accounts.user("root", password="root-secret")
    assert accounts("PUT", "/enable") == (200, "")
    return Accounts(accounts.v2.endpoint, ROOT)
