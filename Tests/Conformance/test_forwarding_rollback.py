"""test_forwarding_rollback.py: the rollback of Forwarding.md, with its printed commands, to three members of etcd.

Belongs here: that the page's restore makes one cluster. Never here: refusals, leases and watches (test_forwarding.py).
"""

import os
import re
import shutil
import signal
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from client import Client
from cluster import Cluster, wait_until
from migration import etcdctl, martlet, tool
from server import REPOSITORY, free_port

pytestmark = [pytest.mark.martlet, pytest.mark.cluster]


def test_the_printed_restore_makes_one_cluster(tmp_path: Path) -> None:
    ports = {"2379": str(free_port()), "2380": str(free_port())}
    page = (REPOSITORY / "Documentation/migrate/Forwarding.md").read_text().replace("10.0.0.", "127.0.0.")
    page = re.sub(r"\b(2379|2380)\b", lambda port: ports[port[0]], page)
    restore, check = (next(block for block in page.split("```")[1::2] if words in block)
                      for words in ("snapshot restore", "member list"))
    for name in ("etcd", "etcdctl", "etcdutl"):
        (tmp_path / name).symlink_to(tool(f"{name}-3.5"))
    environment = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    endpoints = [f"127.0.0.{number}:{ports['2379']}" for number in (1, 2, 3)]
    with Cluster(3) as cluster, ExitStack() as stack:
        cluster.client(0).put(b"/before")
        for member in cluster.members:
            member.flags.append(f"--martlet-standby-of={','.join(endpoints)}")
            member.restart()
        first = f"--endpoints={cluster.members[0].url}"
        martlet("demote", "--yes", first)
        etcdctl(cluster.members[0], "snapshot", "save", str(tmp_path / "back.db"))
        for number in (1, 2, 3):
            (host := tmp_path / str(number)).mkdir()
            shutil.copy(tmp_path / "back.db", host)
            script = restore.replace("NAME=e1 HOST=127.0.0.1", f"NAME=e{number} HOST=127.0.0.{number}")
            shell = subprocess.Popen(["sh", "-ec", script + "wait"], cwd=host, env=environment, process_group=0)
            stack.callback(shell.wait)
            stack.callback(os.killpg, shell.pid, signal.SIGKILL)
        wait_until(lambda: subprocess.run(["sh", "-c", check], env=environment, capture_output=True, check=False)
                   .stdout.count(b" started") == 3, "three members of one etcd")
        martlet("forward", "on", first)
        for member in cluster.members:
            with cluster.connect(member) as client:
                client.get(b"/before")
                client.put(b"/" + member.name.encode())
        for endpoint in endpoints:
            with Client(endpoint) as client:
                assert client.prefix(b"/").count == 4
