"""sample_patterns.py: programs for martlet-testbed that differ from a correct or a wrong one in a single detail.

    sample_patterns.py PROGRAM DETAIL

Belongs here: those programs. Never here: their verdicts (test_testbed_programs.py).
"""

import itertools
import os
import sys
import time

import grpc

from auth import Auth
from client import Client
from sample_clients import created_at, put, renew, with_members
from schema import pb

DETAIL = sys.argv[2]


def modified_before(key, revision):
    return pb.Compare(key=key, target=pb.Compare.MOD, result=pb.Compare.LESS, mod_revision=revision)


def direct_client():
    return Client(os.environ["MARTLET_TESTBED_DIRECT"].split(",")[0].removeprefix("http://"), seconds=60)


def bounded_update(client):
    client.put(b"/data")
    while True:
        revision = client.range(b"/data").header.revision
        margin = {"any revision": 2**62, "one too high": 2}.get(DETAIL, 1)
        result = client.txn([modified_before(b"/data", revision + margin)], [put(b"/data")])
        if not result.succeeded and DETAIL == "retry without reading":
            client.txn([modified_before(b"/data", result.header.revision + 1)], [put(b"/data")])
        time.sleep(0.2)


def paged_cache(client):
    """Lists in pages, and watches from the revision in the first or the last page's header."""
    details = DETAIL.split(", ")
    with direct_client() as direct:
        direct.txn([], [put(b"/nodes/%d" % number) for number in range(9)])
    start, end, pages = b"/nodes/", b"/nodes0", []
    order = pb.RangeRequest.DESCEND if "descending" in details else pb.RangeRequest.ASCEND
    while not pages or pages[-1].more:
        revision = pages[0].header.revision if pages and "pinned" in details else 0
        pages.append(client.range(start, end, limit=3, revision=revision, sort_order=order))
        last = pages[-1].kvs[-1].key
        if "descending" in details:
            end = last
        else:
            start = last if "overlapping" in details else last + b"\0"
    for page in pages if "read again" in details else []:
        for kv in page.kvs:
            client.get(kv.key)
            time.sleep(0.05)
    revision = pages[0 if "first" in details else -1].header.revision
    stream = client.watch()
    stream.send(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"/nodes/", range_end=b"/nodes0",
                                                                     start_revision=revision + 1)))
    time.sleep(600)


def failing_writes(client):
    client.txn([created_at(b"/data", 1)], [put(b"/data")])


def endless_recovery(client):
    """Loses one lease after another, so that the check of some lost key is always open."""
    with direct_client() as direct:
        for number in itertools.count():
            lease = client.grant(30).ID
            client.put(b"/services/" + b"x" * number, b"", lease=lease)
            renew(client, lease)
            direct.revoke(lease)
            renew(client, lease)
            time.sleep(0.1)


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
        "unmodified": modified_before(b"/data", revision + 1),
        "any revision": modified_before(b"/data", 2**62),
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
