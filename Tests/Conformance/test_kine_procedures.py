"""test_kine_procedures.py: the procedures for k3s and the snaps use the right data, and do not expose it.

Belongs here: the steps of FromKine.md, the printed steps, k3s's embedded etcd. Never here: formats (test_kine.py).
"""

from __future__ import annotations

import re
import shlex
import socket
import subprocess
import textwrap
from pathlib import Path

import pytest

from client import Client
from cluster import wait_until
from k8s_dqlite import nodes, pair  # noqa: F401 (a fixture)
from kine_files import NOW, keys, make
from managed_hosts import Site
from migration import martlet, refused, restore_flags, serving, tool
from server import HOST, READY, REPOSITORY, Server

pytestmark = pytest.mark.martlet


def documented_step(number: int) -> str:
    """The commands of a migration step in the manual."""
    page = (REPOSITORY / "Documentation/migrate/FromKine.md").read_text()
    return textwrap.dedent(page.split(f"\n{number}. ", 1)[1].split("```")[1])


@pytest.mark.netns
def test_the_documented_steps_require_a_certificate(managed: Site, tmp_path: Path) -> None:
    member = managed.host()
    host, etcdctl = member.address, tool("etcdctl-3.5")
    (member.folder / "default").mkdir(parents=True)
    source, certs = make("kine-0.16", tmp_path / "source").parent, tmp_path / "certs"

    def shell(script: str) -> subprocess.CompletedProcess[str]:
        prelude = (f'martlet() {{ {shlex.join(member.line())} "$@"; }}; '
                   f'etcdctl() {{ {shlex.join(managed.network.launcher(member.node))} {etcdctl} "$@"; }}; '
                   f"SOURCE={source} CERTS={certs}\n")
        script = (script.replace("10.0.0.1", host).replace("/var/lib/martlet", str(member.folder))
                  .replace("/etc/default/martlet", str(tmp_path / "defaults"))
                  .replace("cluster create", f"cluster create --yes {shlex.join(member.own)}"))
        return subprocess.run(["bash", "-ec", prelude + script], env=member.environment, capture_output=True,
                              text=True, timeout=120)

    done = shell("".join(map(documented_step, (3, 4, 5))))
    assert done.returncode == 0, done.stderr
    member.member.start()
    wait_until(lambda: member.member.says(READY), "the start")
    done = shell(documented_step(6))
    assert done.returncode == 0 and done.stdout.startswith(f'"Count" : {len(NOW)}\n'), done.stderr

    flags = dict(line.split("=") for line in documented_step(7).replace("IP", host).replace("CERTS", "$CERTS").split())
    url, ca, cert, key = (flags[f"--etcd-{name}"] for name in ("servers", "cafile", "certfile", "keyfile"))
    get = f"etcdctl get /registry/pods/a --keys-only --endpoints={url} --cacert={ca}"
    assert "/registry/pods/a" in shell(f"{get} --cert={cert} --key={key}").stdout
    assert shell(f"{get} --command-timeout=1s").returncode != 0
    assert (certs / "client.key").stat().st_mode & 0o077 == 0
    assert set(re.findall(r"http://[\d.]+:(\d+)", (tmp_path / "n1.log").read_text())) <= {"2381"}


@pytest.mark.parametrize("kind", ["kine-0.16", "directory"])
@pytest.mark.parametrize("command, target", [("import", "--data-dir"), ("export", "--output")])
def test_the_printed_steps_use_mutual_tls(kind: str, command: str, target: str, tmp_path: Path) -> None:
    said = martlet(command, make(kind, tmp_path / "source"), f"{target}={tmp_path / 'new'}").stdout
    prefix = "--etcd" if kind == "directory" else "--datastore"
    assert "mutual TLS" in said and f"{prefix}-certfile=CERT" in said
    # The snap refuses the upgrade to 1.36, which would not start, only while this directory has files.
    assert ("keep /var/snap/k8s/common/var/lib/k8s-dqlite" in said) == (kind == "directory")


def test_the_embedded_etcd_of_k3s_takes_precedence_over_its_sqlite_file(tmp_path: Path) -> None:
    state = make("kine-0.16", tmp_path / "db")
    db, etcd = state.parent, state.parent / "etcd"
    server = Server(data_dir=tmp_path / "new", start=False)
    # An etcd directory without a WAL does not count for k3s.
    etcd.mkdir()
    (etcd / "name").write_text("server-1a2b3c4d")
    martlet("import", db, "--dry-run")

    with serving(etcd, etcd="3.5") as (old, client):
        client.put(b"/registry/current", b"value")
        old.stop()
    advice = f'run "martlet import" on {etcd}'
    (tmp_path / "link").symlink_to(state)
    for source in (db, state, tmp_path / "link"):
        refused("import", source, *restore_flags(server), saying=f"is stale.*{advice}")
    refused("export", db, f"--output={tmp_path / 'etcd.db'}", saying="is stale")
    refused("import", state.rename(db / "state.db.migrated"), "--dry-run", saying="is stale")
    (db / "state.db-wal").unlink()
    refused("import", db, *restore_flags(server), saying=f"holds the embedded etcd of k3s.*{advice}")
    assert not server.data_dir.exists()

    said = martlet("import", etcd, *restore_flags(server)).stdout
    assert "k3s ignores --datastore-endpoint" in said and "--datastore-certfile=CERT" in said
    with server.start(), Client(server.endpoint) as client:
        assert list(keys(client)) == [b"/registry/current"]


def test_a_tcp_address_in_place_of_the_socket_is_warned_of(tmp_path: Path, pair: Path) -> None:  # noqa: F811
    warning = "use --listen=unix://PATH"
    with nodes(tmp_path, pair) as [node]:
        (node.data_dir / "init.yaml").write_text(f"Address: {node.address}\n")
        assert warning not in node.start().log()
        node.flags.append(f"--listen=tcp://{HOST}:{node.port}")
        assert warning in node.restart().log()
        socket.create_connection((HOST, node.port)).close()
