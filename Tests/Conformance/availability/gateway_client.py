"""gateway_client.py: a client of the JSON gateway that chooses its member as Patroni 4.0.4 does.

Belongs here: that policy. Never here: the real Patroni (test_patroni.py).
Source of truth: Patroni's modules `patroni.dcs.etcd` and `patroni.dcs.etcd3`. A broken connection or a timeout moves
the client to the next member, and restarts its watch. An error response never does, although it does in 4.0.7.
Keepalives and lists are retried, and puts are not. The watch has no timeout, needs no leader, follows a serializable
list, and ignores a cancellation.
"""

from __future__ import annotations

import json
import random
import socket
import time
from contextlib import closing, suppress
from http.client import HTTPException, HTTPSConnection
from typing import Any

import urllib3

from availability.events import LEASE_SECONDS, WATCHED_PREFIX
from availability.rig import Rig
from client import prefix_end
from cluster import Member
from gateway import b64

# Patroni's loop_wait and retry_timeout. One of the first and two of the second fit into the lease, as in its defaults.
LOOP_SECONDS, RETRY_SECONDS = 1, 6
RETRIED_CODES = {4, 9, 14}  # DeadlineExceeded, FailedPrecondition and Unavailable.
RANGE = {"key": b64(WATCHED_PREFIX.encode()), "range_end": b64(prefix_end(WATCHED_PREFIX.encode()))}


class Failed(Exception):
    pass


class GatewayClient:
    """It starts on the sick member."""

    def __init__(self, rig: Rig) -> None:
        self.rig, self.member = rig, rig.sick
        self.pool = urllib3.PoolManager(ssl_context=rig.tls, maxsize=2, retries=False,
                                        timeout=urllib3.Timeout(connect=1, total=RETRY_SECONDS / len(rig.members)))
        self.watch_socket: socket.socket | None = None
        client = rig.cluster.client(rig.healthy)
        self.lease = client.grant(LEASE_SECONDS).ID
        client.put(b"/locks/gateway", lease=self.lease)
        rig.repeat(self._cycle, LOOP_SECONDS)
        rig.repeat(self._list_and_watch, 0.1)

    def use(self, member: Member) -> None:
        former, self.member = self.member, member
        if member is not former and self.watch_socket:
            with suppress(OSError):
                socket.socket.shutdown(self.watch_socket, socket.SHUT_RDWR)

    def _cycle(self) -> None:
        start = time.time()
        try:
            response = self._call("lease/keepalive", {"ID": self.lease}, RETRY_SECONDS)
            if not response.get("result", {}).get("TTL"):
                self.rig.record.add("gateway lease", start, error=json.dumps(response))
            self._call("kv/put", {"key": b64(b"/gateway")}, retry_seconds=0)
            self.rig.record.add("gateway", start)
        except Failed as error:
            self.rig.record.add("gateway", start, error=str(error))

    def _call(self, path: str, request: object, retry_seconds: float) -> Any:
        deadline, delay = time.monotonic() + retry_seconds, 0.1
        while True:
            response = self._send(path, request, len(self.rig.members) if retry_seconds else 1)
            if isinstance(response, str):
                error = response
            elif response.status < 400:
                return response.json()
            elif error_code(error := response.data.decode()) not in RETRIED_CODES:
                raise Failed(f"{path}: {error}")
            pause, delay = delay + random.uniform(0, 0.8), min(2 * delay, 1)
            if time.monotonic() + pause >= deadline:
                raise Failed(f"{path}: {error}")
            time.sleep(pause)

    def _send(self, path: str, request: object, attempts: int) -> urllib3.BaseHTTPResponse | str:
        """The response of the first member that sends one, or the last error."""
        for _ in range(attempts):
            member = self.member
            try:
                return self.pool.request("POST", f"{member.url}/v3/{path}", json=request)
            except urllib3.exceptions.HTTPError as error:
                failure = repr(error)
            self.use(self.rig.members[(member.number + 1) % len(self.rig.members)])
        return failure

    def _list_and_watch(self) -> None:
        try:
            revision = self._call("kv/range", {**RANGE, "serializable": True}, RETRY_SECONDS)["header"]["revision"]
        except Failed:
            time.sleep(1)
            return
        self.rig.record.add("gateway watch", time.time(), int(revision))
        member, request = self.member, {"create_request": RANGE | {"start_revision": revision}}
        connection = HTTPSConnection(member.endpoint, context=self.rig.tls, timeout=RETRY_SECONDS)
        with closing(connection), suppress(OSError, HTTPException, json.JSONDecodeError):
            connection.request("POST", "/v3/watch", json.dumps(request))
            connection.sock.settimeout(None)
            self.watch_socket = connection.sock
            if member is not self.member:
                return
            for message in map(json.loads, connection.getresponse()):
                if "error" in message:
                    return
                for event in message.get("result", {}).get("events", []):
                    self.rig.record.add("gateway watch", time.time(), int(event["kv"]["mod_revision"]))


def error_code(body: str) -> object:
    """The gRPC code of an error response, which a stream nests."""
    try:
        response = json.loads(body)
    except json.JSONDecodeError:
        return None
    return response["error"].get("grpc_code") if isinstance(response.get("error"), dict) else response.get("code")
