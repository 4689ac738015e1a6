"""gateway.py: one request to the JSON gateway of a member on loopback."""

import http.client
import json
from contextlib import closing
from typing import Any

from launch.ports import HOST
from launch.processes import Failure


def call(port: int, path: str, body: dict[str, object]) -> dict[str, Any]:
    with closing(http.client.HTTPConnection(HOST, port, timeout=120)) as connection:
        connection.request("POST", f"/v3/{path}", json.dumps(body))
        response = connection.getresponse()
        if response.status != 200:
            raise Failure(f"{path}: {response.read()!r}")
        return dict(json.load(response))
