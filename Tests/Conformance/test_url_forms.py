"""test_url_forms.py: the less common forms of URLs that etcd and its client accept.

Belongs here: IPv6 zones and spellings, Unix paths, and endpoints. Never here: invalid values (ConfigurationValueTests).
Source of truth: etcd's types.NewURLs and translateEndpoint, and Go's net/url.
"""

from __future__ import annotations

import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

import pytest

from client import Client
from cluster import wait_until
from server import Server, binary


@pytest.fixture
def folder() -> Iterator[Path]:
    """A directory with a short name, because the path of a socket is limited to 107 bytes."""
    with tempfile.TemporaryDirectory(prefix="m-", dir="/tmp") as path:
        yield Path(path)


@pytest.mark.netns
@pytest.mark.parametrize("zone", ["%25lo", pytest.param("%lo", marks=pytest.mark.martlet)])
def test_peers_connect_through_an_ipv6_zone(folder, zone):
    """The first form is RFC 6874's, which etcd requires and stores in its member list."""
    with Server(name="a", start=False) as one, Server(name="b", start=False) as other:
        urls = {member.name: f"http://[fe80::1{zone}]:{member.peer_port}" for member in (one, other)}
        for member in (one, other):
            member.flags = [
                f"--listen-peer-urls=http://[::]:{member.peer_port}",
                f"--initial-advertise-peer-urls={urls[member.name]}",
                f"--initial-cluster=a={urls['a']},b={urls['b']}",
                f"--listen-client-urls=unix://{folder}/{member.name}"]
        setup = 'ip link set lo up; ip addr add fe80::1/64 dev lo nodad; exec "$@"'
        one.launcher = ["unshare", "--net", "sh", "-euc", setup, "sh"]
        one.start(wait=False)
        wait_until(one.log, "the first member's log")
        other.launcher = ["nsenter", f"--net=/proc/{one.pid}/ns/net"]
        other.start()
        with Client(f"unix:{folder}/b") as client:
            client.put(b"k", b"v")
            assert sorted(url for row in client.members().members for url in row.peerURLs) == sorted(urls.values())


@pytest.mark.martlet
def test_listen_urls_in_other_spellings(folder):
    paths = [folder / name for name in ("one slash", "josé", "a%20b")]
    with Server(start=False) as server:
        urls = [f"http://[::ffff:127.0.0.1]:{server.port}",
                f"unix:{paths[0]}", f"UNIX://{paths[1]}", f"unix://{paths[2]}"]
        server.flags = [f"--listen-client-urls={', '.join(urls)}"]
        server.start()
        for endpoint in (server.endpoint, *(f"unix:{quote(str(path))}" for path in paths)):
            with Client(endpoint) as client:
                client.put(b"k")


def test_member_add_ignores_whitespace_around_a_url(empty):
    added = empty.member_add(" http://127.0.0.1:1 ", learner=True)
    assert list(added.member.peerURLs) == ["http://127.0.0.1:1"]


@pytest.mark.martlet
def test_commands_take_the_endpoints_that_etcdctl_takes(folder):
    with Server(start=False) as server:
        server.flags = [f"--listen-client-urls={server.url},unix://{folder}/s"]
        server.start()
        with Client(server.endpoint) as client:
            client.put(b"greeting")
        for endpoint in (f"{server.url}/", f"{server.url}/v3", f"unix:{folder}/s", "unix:s", "unix://s"):
            done = subprocess.run([binary(), "history", "greeting", f"--endpoints={endpoint}"],
                                  cwd=folder, capture_output=True, text=True, timeout=60)
            assert done.returncode == 0 and "greeting" in done.stdout, f"{endpoint}: {done.stderr}"


@pytest.mark.martlet
def test_the_source_of_a_standby_may_end_in_a_slash(start):
    source, writer = start()
    revision = writer.put(b"k").header.revision
    reader = start(f"--martlet-standby-of={source.url}/")[1]
    wait_until(lambda: reader.status().header.revision == revision, "the source's revision on the standby")
