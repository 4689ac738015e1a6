"""test_header_case.py: header names over HTTP/1.1 are spelled as etcd spells them, for scripts that grep.

Belongs here: the spelling. Never here: which headers a response has (test_http.py, test_v2_keys.py).
"""

from __future__ import annotations

from contextlib import closing
from http.client import HTTPConnection

from server import Server

UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
           "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ=="}
REQUESTS = [
    ("PUT", "/v2/keys/a?value=1", None, {},
     {"X-Etcd-Index", "X-Etcd-Cluster-Id", "X-Raft-Index", "X-Raft-Term", "Content-Type", "Content-Length"}),
    ("GET", "/v2/keys/a?wait=true", None, {}, {"X-Etcd-Index", "Transfer-Encoding"}),
    ("POST", "/v3/kv/range", '{"key":"YQ=="}', {}, {"Grpc-Metadata-Content-Type", "Access-Control-Allow-Origin"}),
    ("POST", "/version", None, {"Connection": "close"}, {"Allow", "X-Content-Type-Options", "Connection"}),
    ("GET", "/v3/watch", None, UPGRADE, {"Upgrade", "Connection", "Sec-WebSocket-Accept"}),
]


def test_header_names_are_spelled_as_by_go():
    with Server(["--enable-v2"]) as server:
        for method, path, body, headers, expected in REQUESTS:
            with closing(HTTPConnection(server.endpoint, timeout=30)) as connection:
                connection.request(method, path, body, headers)
                assert expected <= {name for name, _ in connection.getresponse().getheaders()}, path
