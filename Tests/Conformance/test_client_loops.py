"""test_client_loops.py: --martlet-client-loops, on which half of the other tests rely.

Belongs here: how many loops a server has. Never here: their shared limits (Tests/ServicesTests).
"""

from pathlib import Path

import pytest

from server import Server

pytestmark = pytest.mark.martlet


def loop_threads(loops: int, memory: str) -> int:
    with Server([f"--martlet-memory-limit={memory}"], start=False) as server:
        server.loops = loops
        server.start()
        names = Path(f"/proc/{server.pid}/task").glob("*/comm")
        return sum(name.read_text().startswith("NIO-ELT-1-") for name in names)


def test_the_setting_applies_as_far_as_memory_allows() -> None:
    assert (loop_threads(5, "1Gi"), loop_threads(5, "256Mi")) == (5, 2)
