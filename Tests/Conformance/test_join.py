"""test_join.py: `martlet cluster create`, `martlet join` and their tokens.

Belongs here: how hosts become members, and are refused. Never here: certificates over time (test_managed_ca.py),
systemd (Packaging/try-managed.sh).
"""

import http.client
import shutil
import socket
import ssl
import subprocess
from contextlib import closing

import pytest

from launch.processes import Process, wait_until
from managed_hosts import openssl
from migration import tool
from server import Server, binary
from terminal import Terminal

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]


def write_to_single_node(host, value):
    """Leaves a store where the package's single node has it."""
    launcher = host.site.network.launcher(host.node)
    node = Process([*launcher, binary(), f"--data-dir={host.folder}/default"], host.site.folder / "single.log").start()
    put = [*launcher, tool("etcdctl-3.5"), "put", "old", value]
    try:
        wait_until(lambda: subprocess.run(put, capture_output=True).returncode == 0, "the node serves", alive=[node])
    finally:
        node.stop()


def names(host):
    return sorted(each["name"] for each in host.document("status")["members"])


def token_of(words):
    return words[-1].removeprefix("--token=")


def test_a_node_with_data_becomes_three_members_and_one_is_replaced(managed):
    first, second, third, fourth = (managed.host() for _ in range(4))
    write_to_single_node(first, "kept")
    assert "will need a certificate" in first.run("cluster", "create", *first.own, status=1).stdout
    assert not first.settings.exists()
    first.run("cluster", "create", *first.own, "--yes")
    first.start()
    words = first.invite("--uses=2")
    second.join(words)
    (managed.folder / "token").write_text(f"\ufeff{token_of(words)}\r\n")
    third.join(words[:-1], f"--token-file={managed.folder}/token")
    with third.client() as client:
        assert client.get(b"old", serializable=True).value == b"kept"
    assert first.document("token", "list")["tokens"][0]["used_by"] == ["n2", "n3"]
    wait_until(lambda: "tolerates 1" in first.run("status", status=None).stdout, "three voters")

    fourth.refused(*second.invite(), *fourth.own, "--replace=n1", saying="n1 is still connected")
    first.member.kill()
    words = second.invite()
    wait_until(lambda: fourth.run(*words[:-1], "--token-file=-", *fourth.own, "--replace=n1", stdin=token_of(words),
                                  status=None).returncode == 0, "n1 can be replaced", interval=2)
    fourth.start()
    assert names(fourth) == ["n2", "n3", "n4"]
    assert "that n1 had" in wait_until(lambda: fourth.findings().get("ca-exposed"), "the advice to rotate")

    # The removed host still has a certificate, and the CA's key.
    shutil.rmtree(first.folder / "member")
    first.member.start()
    wait_until(lambda: first.member.says("this host was removed"), "the removed host is refused")
    assert names(fourth) == ["n2", "n3", "n4"]

    key = "".join((second.pki / "ca.key").read_text().splitlines()[1:2]).encode()
    second.run("snapshot", "save", managed.folder / "snapshot")
    for path in [managed.folder / "snapshot", *managed.folder.glob("*.log"), *(second.folder / "member").rglob("*")]:
        if path.is_file():
            content = path.read_bytes()
            assert key not in content and token_of(words).split("-")[1].encode() not in content, path


@pytest.mark.parametrize("data", ["member", "disk"])
def test_a_second_migration_does_not_start_the_member_of_the_first(managed, data):
    host = managed.host()
    create = ("cluster", "create", *host.own, "--yes")
    write_to_single_node(host, "first")
    if data == "disk":
        (host.folder / "default").rename(host.folder / data)
        host.run(*create, f"--data-dir={host.folder / data}")
    else:
        host.run(*create)
    host.run(*create)
    write_to_single_node(host, "second")
    host.refused(*create, saying=f"would not serve the keys in {host.folder}/default")

    for path in (host.settings, host.pki, host.folder / data):
        path.rename(managed.folder / path.name)
    host.run(*create)
    host.start()
    with host.client() as client:
        assert client.get(b"old").value == b"second"


def test_a_repeat_does_not_ignore_the_keys_that_data_dir_names(managed):
    host = managed.host()
    create = ("cluster", "create", *host.own, "--yes")
    for name in ("first", "second"):
        write_to_single_node(host, name)
        (host.folder / "default").rename(host.folder / name)
    for _ in range(2):
        host.run(*create, f"--data-dir={host.folder}/first")
    other = host.folder / "second"
    host.refused(*create, f"--data-dir={other}", saying=f"would not serve the keys in {other}")


@pytest.mark.parametrize("has_store", [False, True])
def test_an_import_is_not_passed_over_for_an_empty_data_directory(managed, has_store):
    host = managed.host()
    root, disk = managed.folder / "root", managed.folder / "root/lib/disk"
    for path in ("etc/default", "lib/martlet"):
        (root / path).mkdir(parents=True)
    (root / "etc/default/martlet").write_text("ETCD_DATA_DIR=/var/lib/disk\n")
    if has_store:
        Server(data_dir=disk).stop()
    write_to_single_node(host, "imported")
    imported = (host.folder / "default").rename(root / "lib/martlet/default")

    def create():
        """Runs with the package's paths, in a mount namespace that has no systemd."""
        script = 'mount --bind "$0/lib" /var/lib; mount --bind "$0/etc" /etc; mount -t tmpfs none /run; exec "$@"'
        return subprocess.run([*managed.network.launcher(host.node), "unshare", "--mount", "sh", "-euc", script, root,
                               binary(), "cluster", "create", "--name=n1", "--yes"], capture_output=True, text=True)

    done = create()
    assert done.returncode == 1 and "would not serve those in /var/lib/martlet/default" in done.stderr, done
    shutil.rmtree(disk, ignore_errors=True)
    imported.rename(disk)
    done = create()
    assert done.returncode == 0 and "takes over the data in /var/lib/disk" in done.stdout, done


def test_tokens_that_are_refused(managed):
    [member], [stranger], host, late = managed.cluster(1), managed.cluster(1), managed.host(), managed.host()
    mark, secret, pin = token_of(words := member.invite()).split("-")
    other = {"0": "1"}

    def refused(token, saying, status=1):
        host.refused(*words[:-1], f"--token={token}", *host.own, saying=saying, status=status)
        assert not host.settings.exists() and not (host.pki / "ca.key").exists()

    refused(f"{mark}-{other.get(secret[0], '0')}{secret[1:]}-{pin}", "does not know this token")
    refused(f"{mark}-{secret}-{other.get(pin[0], '0')}{pin[1:]}", "the token was not sent")
    refused(token_of(words)[:-1], "incomplete or mistyped", 2)
    host.refused("join", stranger.address, words[-1], *host.own, saying="another CA")
    assert not stranger.member.says("presented a token")
    member.run("token", "revoke", revoked := token_of(member.invite()))
    refused(revoked, "was revoked")
    expiring = token_of(member.invite("--ttl=10m"))
    for each in member, host:
        each.shift_clock(601)
    refused(expiring, "the token expired")
    for each in member, host:
        each.shift_clock(0)

    # A join that was interrupted after the token was consumed may be repeated, but only by that host.
    host.run(*words, *host.own)
    host.settings.unlink()
    late.refused(*words, *late.own, saying="no uses left")
    host.join(words)
    host.refused(*words, f"--dir={host.folder}", "--name=other", saying="set up already as")
    assert "admitted already" in host.run(*words, *host.own).stdout


def test_mistakes_are_named_and_cost_no_use_of_the_token(managed):
    [member], host = managed.cluster(1), managed.host()
    words = member.invite()
    host.refused(*words, f"--dir={host.folder}", "--name=n1", saying="the name n1 is in use")
    host.refused(*words, *host.own, "--replace=n7", saying="no member n7")
    host.refused(*words, *host.own, f"--address={managed.network.host(9)}", saying="cannot listen")
    host.refused(*words, *host.own, "--address=198.18.0.9", saying="connections arrive from")
    host.refused(*words, *host.own, "--address=127.0.0.1", saying="connections arrive from")
    host.refused(*words, *host.own, "--address=n2.invalid", saying="cannot be resolved")
    host.refused("join", f"{member.address}:2390", words[-1], *host.own, saying="firewalls")
    host.refused("join", f"{member.address}:2379", words[-1], *host.own, saying="not the peer port")
    for shift in -600, 20 * 365 * 86_400:
        host.shift_clock(shift)
        host.refused(*words, *host.own, saying="the clock of this host")
    host.shift_clock(0)
    write_to_single_node(host, "mine")
    host.refused(*words, *host.own, saying="this host has data")
    subprocess.run([*managed.network.launcher(host.node), "ip", "address", "add", "198.19.0.1/32", "dev", "eth0"],
                   check=True)
    host.refused("cluster", "create", *host.own, saying="several addresses")
    assert member.document("token", "list")["tokens"][0]["uses_left"] == 1
    assert names(member) == ["n1"]


def test_a_member_is_ready_only_once_its_client_port_is_open(managed):
    [member] = managed.cluster(1)

    def is_ready():
        with closing(http.client.HTTPConnection(member.address, 2381, timeout=20)) as probe:
            probe.request("GET", "/readyz")
            return probe.getresponse().status == 200

    for _ in range(4):
        member.member.stop()
        member.member.start()
        wait_until(is_ready, "/readyz", interval=0.001, ignoring=(OSError,))
        socket.create_connection((member.address, 2379), 20).close()


def test_a_restore_voids_all_tokens(managed):
    [member], host = managed.cluster(1), managed.host()
    words = member.invite()
    member.run("snapshot", "save", managed.folder / "snapshot")
    member.member.stop()
    shutil.rmtree(member.folder / "member")
    member.run("snapshot", "restore", managed.folder / "snapshot", f"--data-dir={member.folder}/member", "--name=n1",
               f"--initial-advertise-peer-urls=https://{member.address}:2380")
    member.start()
    host.refused(*words, *host.own, saying="older than a restore")
    host.join(member.invite())


def test_a_connection_without_a_certificate_can_only_present_a_token(managed):
    [member] = managed.cluster(1)

    def exchange(protocols, request):
        context = ssl.create_default_context(cafile=member.pki / "ca.pem")
        context.set_alpn_protocols(protocols)
        with socket.create_connection((member.address, 2380), 20) as plain, \
                context.wrap_socket(plain, server_hostname=member.address) as connection:
            connection.sendall(request)
            try:
                return connection.recv(4096)
            except ConnectionResetError:
                return b""

    for protocols in ["martlet-peer/1"], ["martlet-join/1", "martlet-peer/1"], ["h2"], []:
        with pytest.raises(ssl.SSLError):
            exchange(protocols, b"\0\0\0\0")
    assert exchange(["martlet-join/1"], (2049).to_bytes(4, "big")) == b""
    responses = [exchange(["martlet-join/1"], b"\0\0\0\1\xff") for _ in range(45)]
    assert b"malformed" in responses[0]
    assert any(b"too many attempts" in each for each in responses)
    assert "DNS" not in openssl("x509", "-in", member.pki / "admin.pem", "-text")


def test_a_terminal_is_shown_the_current_spelling_of_join(managed):
    [member] = managed.cluster(1)
    program, *words = member.line("token", "create")
    with Terminal(*words, program=program) as terminal:
        terminal.expect("    martlet ")
        words = terminal.expect("\n").split()
    assert words[:2] == ["cluster", "join"] and words[-1].startswith("<<<")
    joiner = managed.host()
    joiner.run(*words[:-1], *joiner.own, stdin=words[-1].removeprefix("<<<") + "\n")
    joiner.start()
