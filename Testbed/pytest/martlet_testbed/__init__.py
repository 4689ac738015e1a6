"""__init__.py: a pytest plugin that gives each test its own cluster, faults and verdict.

Belongs here: the fixture and the hooks. Never here: the HTTP API (api.py).
"""

from __future__ import annotations

import hashlib
import inspect
import json
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Generator, Iterator

import pytest

from .api import Fault, Finding, Testbed, TestbedError

__all__ = ["Fault", "Finding", "Testbed", "TestbedError"]

_TESTBED = pytest.StashKey[Testbed]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--testbed-out", metavar="DIRECTORY", help="write each test's timeline and logs below DIRECTORY")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "testbed(*flags): flags of martlet-testbed, such as --tls or --grace=5s")


def _command(request: pytest.FixtureRequest) -> list[str]:
    wanted = os.environ.get("MARTLET_TESTBED", "martlet-testbed")
    program = shutil.which(wanted)
    if not program:
        raise TestbedError(f"cannot find {wanted}: add it to PATH, or set MARTLET_TESTBED to its path")
    command = [program, "serve"]
    if out := request.config.getoption("--testbed-out"):
        name = re.sub(r"[^\w.-]+", "_", request.node.nodeid, flags=re.ASCII)[-100:]
        digest = hashlib.sha256(request.node.nodeid.encode()).hexdigest()[:8]
        command.append(f"--out={request.config.invocation_params.dir / out / name}-{digest}")
    # The marker closest to the test comes last, so its values win.
    copied: list[str] = []
    for marker in reversed(list(request.node.iter_markers("testbed"))):
        if marker.kwargs:
            raise TestbedError('the marker takes flags, as in pytest.mark.testbed("--grace=5s")')
        words = [str(word) for word in marker.args]
        end = words.index("--") if "--" in words else len(words)
        command += words[:end]
        copied = words[end:] or copied
    return command + copied


@pytest.fixture
def testbed(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Testbed]:
    """A new cluster, which ETCD_ENDPOINTS and the testbed's other variables name during the test."""
    pipe = subprocess.PIPE
    with tempfile.TemporaryFile() as log, subprocess.Popen(_command(request), stdin=pipe, stdout=pipe,
                                                           stderr=log) as process:
        try:
            line = process.stdout.readline() if process.stdout else b""
            if not line:
                log.seek(0)
                raise TestbedError(log.read().decode(errors="replace").strip())
            started = request.node.stash[_TESTBED] = Testbed(json.loads(line), request.node.nodeid)
            # Endpoints and credentials of another cluster must not reach the test.
            for name in list(os.environ):
                if name.startswith("ETCDCTL_") or name in ("ETCD_USERNAME", "ETCD_PASSWORD"):
                    monkeypatch.delenv(name)
            for name, value in started.environment.items():
                monkeypatch.setenv(name, value)
            yield started
            started.stop_reporting()
        finally:
            try:
                process.communicate(timeout=10)
            except subprocess.TimeoutExpired:
                # A process that the test has forked keeps the pipe open.
                process.terminate()


@pytest.fixture(autouse=True)
def _testbed_of_marker(request: pytest.FixtureRequest) -> None:
    if request.node.get_closest_marker("testbed"):
        request.getfixturevalue("testbed")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Asks for the verdict after the test's body, while its fixtures still run."""
    yield
    if started := item.stash.get(_TESTBED, None):
        is_async = inspect.iscoroutinefunction(inspect.unwrap(getattr(item, "function", print)))
        if is_async and started.has_unchecked_faults():
            pytest.fail("end an async test with: await asyncio.to_thread(testbed.check)", pytrace=False)
        started.check()
