"""test_v2_etcdctl.py: etcdctl for API v2 says of Martlet what it says of etcd: each command, with each of its flags.

Belongs here: the commands. Never here: those for API v3 (test_etcdctl.py), whom --discovery-srv finds
(test_discovery.py), what becomes of a `backup` (test_migrate_v2.py), members that go (test_v2_cluster.py).
"""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from etcdctl import Etcdctl2
from server import Server, make_certificates

COMMANDS = """
set /a 1
set --ttl 1000 /a 2
set --swap-with-value 1 /a 3
set --swap-with-value 2 /a 3
set --swap-with-index 1 /a 4
set --swap-with-index 6 /a 4
set --swap-with-value 1 --swap-with-index 1 /a 5
set /a <<< typed
-o extended get --sort /a
--output json get --quorum /a
mk /a 1
-o json mk --ttl 1000 /b 1
mk --in-order /q 1
-o extended mk --in-order --ttl 1000 /q 2
update --ttl 1000 /a 6
-o json update /a 7
mkdir /d
mkdir /d
mkdir --ttl 1000 /dt
setdir --ttl 1000 /ds
setdir /d
updatedir /none
get /d
ls --sort
ls --sort -p --recursive --quorum /
-o json ls --sort /q
watch --after-index 3 /a
-o extended watch --recursive --after-index 4 /
exec-watch --after-index 12 ./tell /a
exec-watch --recursive --after-index 10 ./tell /q
rm --with-value 6 /a
rm --with-value 7 /a
rm --with-index 1 /b
-o extended rm --with-index 9 /b
-o json rm --dir /d
rm /q
rmdir /q
rm --recursive /q
rmdir /ds
rmdir /none
--debug --no-sync get /q
--endpoint http://127.0.0.1:1 --peers http://127.0.0.1:1 ls
auth enable
user add root:r
user add ann <<< a
user add bob:b
user passwd ann <<< changed
role add dev
role add dev
role grant dev --path /t/* --read
role grant dev --path /t/* --write
role grant dev --path /t/* --readwrite
role grant none --path /t/* --read
role revoke dev --path /t/* --write
role get dev
role revoke dev --path /t/* --read
role grant dev --path /t/* --readwrite
user grant ann --roles dev
user grant ann --roles dev
user get ann
auth enable
-u root:r auth enable
user list
role list
-u root:r role revoke guest --path /* --readwrite
get /t/a
-u ann:a set /t/a 1
-u ann:changed set /t/a 1
-u ann get /t/a <<< changed
-u ann:changed user list
-u root:r user revoke ann --roles dev
-u ann:changed get /t/a
-u root:r user remove root
-u root:r user remove bob
-u root:r user list
-u root:r role remove root
-u root:r role remove dev
-u root:r role list
auth disable
-u root:r auth disable
auth disable
cluster-health
member list
member update <id> http://<peer>
member update 1 http://127.0.0.1:9
member remove 1
member add n2 nonsense
member add n2 http://127.0.0.1:9
"""
# What exec-watch runs. It ends exec-watch, too.
TELL = """#!/bin/sh
echo "$ETCD_WATCH_ACTION $ETCD_WATCH_MODIFIED_INDEX $ETCD_WATCH_KEY=$ETCD_WATCH_VALUE"
kill -INT $PPID
"""


@pytest.mark.martlet
def test_the_same_is_said_as_of_etcd(pair):
    etcdctls = [Etcdctl2("3.4", server) for server in pair]
    for etcdctl in etcdctls:
        etcdctl.known["id"] = etcdctl.ok("member", "list").split(":")[0]
        tell = Path(etcdctl.server.folder) / "tell"
        tell.write_text(TELL)
        tell.chmod(0o755)
    with ThreadPoolExecutor(2) as both:
        for line in COMMANDS.strip().split("\n"):
            of_etcd, found = both.map(lambda etcdctl: etcdctl.say(line), etcdctls)
            assert found == of_etcd, line


@pytest.mark.martlet
def test_over_tls(tmp_path):
    with Server(["--enable-v2"], certificates=make_certificates(tmp_path), client_cert_auth=True) as server:
        etcdctl = Etcdctl2("3.5", server)
        for value in "12":
            assert etcdctl.ok("set", "/a", value) == f"{value}\n"
        with etcdctl.follow("watch", "--forever", "--after-index", "3", "/a") as watch:
            assert watch.lines(2) == ["1", "2"]
            assert watch.end() == 0
        with etcdctl.follow("cluster-health", "--forever") as health:
            assert health.lines(4)[1:] == ["cluster is healthy", "", "next check after 10 second..."]
            assert health.end() == 0
        # etcd 3.5 fails on it.
        etcdctl.ok("mkdir", "/d")
        etcdctl.ok("updatedir", "--ttl", "100", "/d")
