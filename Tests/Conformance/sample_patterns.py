"""sample_patterns.py: programs for martlet-testbed that differ from a correct or a wrong one in a single detail.

    sample_patterns.py PROGRAM DETAIL

Belongs here: those programs. Never here: their verdicts (test_testbed_programs.py).
"""

import os
import sys
import time

import grpc

from auth import Auth
from client import Client
from sample_clients import created_at, put, renew, with_members
from schema import pb

DETAIL = sys.argv[2]


def locked_update(client):
    lease = client.grant(60).ID
    taken = client.txn([created_at(b"/lock", 0)], [put(b"/lock", lease=lease)])
    if not taken.succeeded:
        return
    owned = created_at(b"/lock", taken.header.revision)
    client.get(b"/lock")
    revision = client.range(b"/data").header.revision
    conditions = {
        "lock exists": pb.Compare(key=b"/lock", target=pb.Compare.VERSION, result=pb.Compare.GREATER, version=0),
        "any version": pb.Compare(key=b"/data", target=pb.Compare.VERSION, result=pb.Compare.GREATER, version=-1),
        "unmodified": pb.Compare(key=b"/data", target=pb.Compare.MOD, result=pb.Compare.LESS,
                                 mod_revision=revision + 1),
    }
    if client.txn([conditions.get(DETAIL, owned)], [put(b"/data")], [put(b"/aborted")]).succeeded:
        if DETAIL == "second write":
            client.put(b"/data", b"done")
        release = pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=b"/lock"))
        client.txn([] if DETAIL == "blind release" else [owned], [release])


def registration(client):
    lease = client.grant(30).ID
    client.put(b"/services/me", b"", lease=lease)
    while renew(client, lease):
        time.sleep(0.3)
    client.put(b"/jobs/1", b"", lease=client.grant(10).ID)
    time.sleep(600)


def many_leases(client):
    leases = [client.grant(300).ID for _ in range(210)]
    for lease in leases:
        client.put(b"/services/%d" % lease, b"", lease=lease)
    while all(renew(client, lease) for lease in leases):
        time.sleep(0.3)
    time.sleep(600)


def finished_job(client):
    if not client.get(b"/done"):
        lease = client.grant(10).ID
        client.put(b"/running", b"", lease=lease)
        renew(client, lease)
        client.txn([], [pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=b"/running")), put(b"/done")])


def late_watch(client):
    if DETAIL == "one key":
        client.get(b"/config/a")
    else:
        client.prefix(b"/config/")
    start = client.status().header.revision + 1 if DETAIL == "status" else 0
    stream = client.watch()
    stream.send(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"/config/", range_end=b"/config0",
                                                                     start_revision=start)))
    time.sleep(600)


def unused_token(client):
    account = os.environ["ETCD_USERNAME"], os.environ["ETCD_PASSWORD"]
    auth = Auth(Client(f"{os.environ['ETCD_HOST']}:{os.environ['ETCD_PORT']}"))
    client.metadata = [("token", auth.authenticate(*account))]
    while True:
        try:
            client.get(b"/config/a")
        except grpc.RpcError:
            auth.authenticate(*account)
        time.sleep(0.2)


def step(client):
    # No fault here makes a request hang, and a timeout on a busy host would change what the program does.
    client.seconds = 60
    globals()[sys.argv[1]](client)


with_members(step)
