"""test_kubectl.py: `kubectl martlet`, and what the demonstration on Kubernetes says where something is missing.

Belongs here: Deploy/, with real members. The demonstration itself takes the programs of Kubernetes, so it runs only
where KUBE_BIN names their directory: `make helm KUBE_BIN=DIR`. Never here: requests of API
servers (test_kubernetes.py).
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from client import Client
from cluster import wait_until
from launch import ports
from server import HOST, REPOSITORY, Certificates, Server, binary, make_certificates
from targets import needs

pytestmark = pytest.mark.martlet

SCRIPT = REPOSITORY / "Deploy/kubectl-martlet"
DEMO = REPOSITORY / "Deploy/demo/kubernetes.py"


class Member(Server):
    """A member as `kubectl martlet` starts it."""

    def __init__(self, number: int, cluster: list[Member]) -> None:
        self.cluster = cluster
        super().__init__(name=str(number), executable=SCRIPT, start=False)
        path = self.folder / "bin"
        path.mkdir()
        (path / "martlet").symlink_to(binary())
        self.environment["PATH"] = f"{path}:{os.environ['PATH']}"
        # Disables fast failover, which would replace a leader that a busy machine starves for 250 ms.
        self.environment["ETCD_ELECTION_TIMEOUT"] = "1000"

    def _new_ports(self) -> None:
        self.port = ports.free_port(count=2)
        self.peer_port = self.port + 1

    def command(self) -> list[str]:
        line = [str(SCRIPT), "join" if self.cluster else "bootstrap", "--id", self.name, "--address", self.endpoint,
                "--dir", str(self.data_dir), *self.flags]
        return line + (["--cluster", ",".join(each.endpoint for each in self.cluster)] if self.cluster else [])

    def ask(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """`kubectl martlet` on this member's machine."""
        return subprocess.run([SCRIPT, *arguments], capture_output=True, text=True, timeout=120,
                              env={**os.environ, **self.environment})

    def list(self, *flags: str) -> list[list[str]]:
        done = self.ask("list", "--cluster", self.endpoint, *flags)
        assert done.returncode == 0, done.stderr
        return [line.split() for line in done.stdout.splitlines()]

    def refusal(self, *arguments: str) -> str:
        done = self.ask(*arguments)
        assert done.returncode != 0 and "Traceback" not in done.stderr
        return done.stderr


@pytest.fixture
def make() -> Iterator[Callable[..., Member]]:
    """Makes members that are ended after the test; with others given, one that joins them."""
    made: list[Member] = []

    def one(number: int, *cluster: Member) -> Member:
        made.append(Member(number, list(cluster)))
        return made[-1]

    yield one
    for member in made:
        member.close()


@pytest.fixture
def first(make: Callable[..., Member]) -> Member:
    return make(1).start()


def test_three_members_one_of_which_loses_its_disk(make, first: Member):
    with Client(first.endpoint) as client:
        client.put(b"k", b"v")
    second, third = make(2, first), make(3, first)
    # The cluster takes one after the other; the commands wait by themselves.
    second.start(wait=False)
    third.start(wait=False)
    second.wait_ready()
    third.wait_ready()
    members = [["1", first.endpoint], ["2", second.endpoint], ["3", third.endpoint]]
    wait_until(lambda: third.list() == [["ID", "Address"], *members], "all have started")
    first.kill()
    shutil.rmtree(first.data_dir)  # a lost disk
    first.cluster = [second, third]
    first.start()
    assert third.list() == [["ID", "Address"], *members]
    with Client(first.endpoint) as client:
        assert client.get(b"k").value == b"v"


def test_a_join_that_was_interrupted_goes_on(make, first: Member):
    second = make(2, first)
    with Client(first.endpoint) as client:
        client.member_add(f"http://{HOST}:{second.peer_port}")  # after which the first try was killed
    assert first.list()[1:] == [["-", f"{HOST}:{second.peer_port}"], ["1", first.endpoint]]
    second.start()
    assert first.list()[1:] == [["1", first.endpoint], ["2", second.endpoint]]


def test_all_members_start_again_by_their_commands(make, first: Member):
    second = make(2, first).start()
    with Client(first.endpoint) as client:
        client.put(b"k", b"v")
    second.kill()
    first.kill()
    first.flags = ["--max-txn-ops", "1"]  # one of martlet's own
    second.start(wait=False)  # while no other member runs
    first.start()
    second.wait_ready()
    with Client(second.endpoint) as client:
        assert client.get(b"k").value == b"v"


def test_members_with_tls(make, tmp_path: Path):
    tls: Certificates = make_certificates(tmp_path)
    flags = [f"--cacert={tls.ca}", f"--cert={tls.server_cert}", f"--key={tls.server_key}"]
    one = make(1)
    one.flags = flags
    one.start()
    two = make(2, one)
    two.environment.update(ETCDCTL_CACERT=str(tls.ca), ETCDCTL_CERT=str(tls.server_cert),
                           ETCDCTL_KEY=str(tls.server_key))
    two.start()
    assert one.list(*flags)[1:] == [["1", one.endpoint], ["2", two.endpoint]]
    assert "no member responds" in one.refusal("list", "--cluster", one.endpoint)


@pytest.mark.parametrize("wrong, message", [
    (["--address", "10.0.0.1"], "'10.0.0.1' is not a HOST:PORT"),
    (["--address", "0.0.0.0:2379"], "that others can reach"),
    (["--id", "n2"], "invalid int value: 'n2'"),
    (["--cluster", f"{HOST}:1"], f"no member responds: {HOST}:1: [Errno 111] Connection refused"),
    (["--cert", "/nowhere.pem"], "/nowhere.pem: No such file or directory"),
    (["--cert", "/dev/null"], "--cacert, --cert and --key must be used together"),
])
def test_mistakes_are_named(make, wrong: list[str], message: str):
    member = make(2, make(1))
    assert message in member.refusal(*member.command()[1:], *wrong)


def test_an_id_and_an_address_that_are_taken(make, first: Member):
    other = make(1, first)
    assert f"member 1 at {first.endpoint} already has this id" in other.refusal(*other.command()[1:])
    other.name, other.port = "2", first.port
    assert f"member 1 at {first.endpoint} already has this address" in other.refusal(*other.command()[1:])
    assert len(first.list()) == 2  # none of them was added


def test_without_the_binary(make):
    member = make(1)
    (member.folder / "bin/martlet").unlink()
    assert "cannot find `martlet` on the PATH" in member.refusal(*member.command()[1:])


# -- the demonstration --------------------------------------------------------------------------

def demonstrate(*flags: str, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, DEMO, f"--martlet={binary()}", *flags], capture_output=True, text=True,
                          env={**os.environ, **environment})


def test_the_demonstration_names_what_is_missing(tmp_path: Path):
    done = demonstrate("--kube-bin=", PATH=str(tmp_path))
    assert done.returncode == 1 and "KUBE_BIN is not set" in done.stderr
    (tmp_path / "kubectl").touch(0o755)
    done = demonstrate(f"--kube-bin={tmp_path}")
    assert done.returncode == 1
    assert f"{tmp_path} has no kube-apiserver, kube-controller-manager, kube-scheduler\n" in done.stderr


@pytest.mark.target("helm")
@needs("KUBE_BIN")
def test_the_demonstration():
    done = demonstrate(f"--kube-bin={os.environ['KUBE_BIN']}")
    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(r"new leaders: .* after \d+\.\d s", done.stdout)
    assert done.stdout.endswith("all steps passed\n")
