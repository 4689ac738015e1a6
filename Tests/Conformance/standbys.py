"""standbys.py: starts standbys, and waits until they follow their source.

Belongs here: what several test files share. Never here: tests (test_standby.py).
"""

from __future__ import annotations

import threading
from contextlib import ExitStack, contextmanager

import grpc
import pytest

from client import Client
from cluster import wait_until
from migration import serving
from status import status

SOURCES = ["3.4", "3.5", pytest.param("", id="martlet")]
FAST = "--martlet-standby-compare-interval=1s"


def at(server):
    return f"--endpoints={server.url}"


def state(server):
    return status(at(server))["standby"] or {}


def wait_following(server):
    wait_until(lambda: (now := state(server)).get("phase") == "following" and now["compared"], "a comparison")


def error_of(call):
    with pytest.raises(grpc.RpcError) as raised:
        call()
    return raised.value.details()


def reach(client, revision):
    wait_until(lambda: client.status().header.revision >= revision, f"revision {revision} on the standby")


def local(client):
    return {item.key: item.value for item in client.prefix(b"/", serializable=True).kvs}


def archiving(folder):
    return f"--martlet-backup-dir={folder}", "--martlet-backup-continuous", "--martlet-backup-rpo=1s"


@contextmanager
def repeating(action):
    done = threading.Event()

    def run():
        while not done.wait(0.05):
            action()
    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


@pytest.fixture
def stack():
    with ExitStack() as made:
        yield made


@pytest.fixture
def follow(stack):
    def start(source, *flags):
        server, client = stack.enter_context(serving(flags=(f"--martlet-standby-of={source.url}", *flags)))
        wait_following(server)
        return server, client
    return start


def restart(stack, server):
    """Starts a stopped server, and returns a new client: an old one would wait before it reconnects."""
    server.start()
    return stack.enter_context(Client(server.endpoint))
