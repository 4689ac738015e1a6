"""ports.py: finds free ports on loopback.

Belongs here: which ports may be taken. Never here: what listens on them.
"""

import os
import random
import socket
from collections import deque
from collections.abc import Container

from launch.processes import Failure

HOST = "127.0.0.1"
# Below those that Linux gives to outgoing connections, one of which could take a member's port while it is down.
PORTS = range(21000, 32700)

_random = random.SystemRandom()
# Ports that were handed out, and that a process may not have bound yet.
_recent: deque[int] = deque(maxlen=200)


def _own_ports() -> range:
    """The part of PORTS that no other worker of pytest-xdist uses."""
    workers = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
    worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    size = len(PORTS) // workers
    return PORTS[worker % workers * size:][:size]


def is_free(port: int) -> bool:
    with socket.socket() as probe:
        try:
            probe.bind((HOST, port))
        except OSError:
            return False
        return True


def free_port(taken: Container[int] = (), count: int = 1) -> int:
    """The first of `count` consecutive ports that are free now, and not in `taken`."""
    own = _own_ports()
    for _ in range(200):
        first = _random.randint(own.start, own.stop - count)
        ports = range(first, first + count)
        if all(port not in taken and port not in _recent and is_free(port) for port in ports):
            _recent.extend(ports)
            return first
    raise Failure(f"no free port in {own.start}..{own.stop - 1}")
