"""sample_clients.py: small gRPC clients for martlet-testbed, each correct unless it is told to make a mistake.

    sample_clients.py CLIENT [MISTAKE]      a mistake has the name of the rule that finds it

Belongs here: the clients. Never here: which scenario finds which mistake (samples.py).
"""

import itertools
import math
import os
import sys
import threading
import time

import grpc

from auth import Auth
from client import CHANNEL_OPTIONS, Client
from schema import pb

PINGS = [("grpc.keepalive_time_ms", 6000), ("grpc.keepalive_timeout_ms", 2000), ("grpc.http2.ping_timeout_ms", 2000),
         ("grpc.http2.max_pings_without_data", 0)]
MISTAKE = sys.argv[2] if len(sys.argv) > 2 else ""
# Set by the first watch or renewal. An earlier error comes from a slow host, because no fault has been triggered yet.
ESTABLISHED = threading.Event()


def with_members(step):
    """Calls `step` with a client of each member in turn, whenever it returns or fails."""
    metadata = [] if MISTAKE == "stale-watch" else [("hasleader", "true")]
    options = CHANNEL_OPTIONS + ([] if MISTAKE == "dead-connection" else PINGS)
    for url in itertools.cycle(os.environ["ETCD_ENDPOINTS"].split(",")):
        with Client(url.removeprefix("http://"), metadata=metadata, options=options, seconds=3) as client:
            try:
                step(client)
            except grpc.RpcError:
                if ESTABLISHED.is_set() and MISTAKE in ("watch-not-resumed", "renewal-stopped", "no-progress"):
                    threading.Event().wait()
        time.sleep(0.1)


def watcher(key=b"/config/", end=b"/config0", events_max=math.inf):
    known = None

    def step(client):
        nonlocal known
        if known is None:
            known = client.range(key, range_end=end).header.revision
        request = pb.WatchCreateRequest(key=key, range_end=end,
                                        start_revision=0 if MISTAKE == "watch-gap" else known + 1)
        stream = client.watch()
        stream.send(pb.WatchRequest(create_request=request))
        received = itertools.count()
        for response in stream.call:
            ESTABLISHED.set()
            if response.compact_revision:
                known = response.compact_revision - 1 if MISTAKE == "no-list-after-compaction" else None
                return
            if response.created and response.header.revision < known and MISTAKE != "watch-gap":
                if MISTAKE == "future-revision":
                    client.range(key, range_end=end)
                    continue
                known = None
                return
            for event in response.events:
                if next(received) < events_max:
                    known = event.kv.mod_revision

    with_members(step)


def laggard():
    """A watcher that has handled only the first event of a stream when that stream breaks."""
    watcher(events_max=1)


def mirror():
    """A laggard that watches all keys."""
    watcher(b"\0", b"\0", events_max=1)


def skipper():
    """Always makes a mistake: it starts each watch after the revision of an unrelated read."""
    def step(client):
        start = client.range(b"/other").header.revision + 1
        stream = client.watch()
        stream.send(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"/config", start_revision=start)))
        list(stream.call)

    with_members(step)


def waiter():
    """Waits a second for each job's result, and then for the next job's."""
    jobs = itertools.count()

    def step(client):
        stream = client.watch()
        stream.send(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"/job/%d" % next(jobs))))
        time.sleep(1)

    with_members(step)


def renew(client, lease):
    """The lease's new TTL, or 0."""
    method = client.channel.stream_stream(
        "/etcdserverpb.Lease/LeaseKeepAlive", request_serializer=pb.LeaseKeepAliveRequest.SerializeToString,
        response_deserializer=pb.LeaseKeepAliveResponse.FromString)
    return list(method(iter([pb.LeaseKeepAliveRequest(ID=lease)]), timeout=3))[0].TTL


def registrant():
    lease = None

    def step(client):
        nonlocal lease
        while True:
            if lease is None:
                granted = client.grant(5 if MISTAKE == "renewal-stopped" else 30).ID
                client.put(b"/services/me", b"address", lease=granted)
                lease = granted
            if renew(client, lease) == 0 and MISTAKE != "dead-lease-used":
                if MISTAKE == "lease-not-replaced":
                    threading.Event().wait()
                if MISTAKE == "renewal-stopped":
                    client.put(b"/services/me", b"address", lease=client.grant(5).ID)
                    threading.Event().wait()
                lease = None
            ESTABLISHED.set()
            time.sleep(0.3)

    with_members(step)


def created_at(key, revision):
    return pb.Compare(key=key, target=pb.Compare.CREATE, result=pb.Compare.EQUAL, create_revision=revision)


def put(key, value=b"", **fields):
    return pb.RequestOp(request_put=pb.PutRequest(key=key, value=value, **fields))


def holder():
    """Takes a lock as etcd's `concurrency` package does, and writes while it believes that it holds it."""
    def step(client):
        lease = client.grant(5).ID
        key = b"/lock/%x" % lease
        revision = client.txn([created_at(key, 0)], [put(key, lease=lease)]).header.revision
        while client.prefix(b"/lock/", max_create_revision=revision - 1).kvs:
            if renew(client, lease) == 0 and not MISTAKE:
                return
            time.sleep(0.1)
        while True:
            if MISTAKE == "write-without-lock":
                client.put(b"/state", b"mine")
            elif not client.txn([created_at(key, revision)], [put(b"/state", b"mine")]).succeeded:
                return
            if renew(client, lease) == 0:
                return
            time.sleep(0.1)

    with_members(step)


def insister():
    """Holds a lock, fails to take it a second time, and later repeats a refused write without its condition."""
    def queue(client):
        lease = client.grant(60).ID
        key = b"/lock/%x" % lease
        return key, client.txn([created_at(key, 0)], [put(key, lease=lease)]).header.revision

    def step(client):
        owned = [created_at(*queue(client))]
        client.txn([], [pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=queue(client)[0]))])
        client.get(b"/state")
        while client.txn(owned, [put(b"/state")]).succeeded:
            time.sleep(0.3)
        time.sleep(1)
        client.put(b"/state", b"mine")
        threading.Event().wait()

    with_members(step)


def mutex():
    """Takes a lock that is a single key, writes once, and releases the lock."""
    def step(client):
        lease = client.grant(5).ID
        taken = client.txn([created_at(b"/mutex", 0)], [put(b"/mutex", lease=lease)])
        if taken.succeeded:
            owned = [created_at(b"/mutex", taken.header.revision)]
            client.txn(owned, [put(b"/state")])
            release = pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=b"/mutex"))
            client.txn([] if MISTAKE == "rival-evicted" else owned, [release])

    with_members(step)


def counter():
    """Increments a counter by compare-and-swap."""
    unknown = None

    def step(client):
        nonlocal unknown
        if unknown and MISTAKE == "write-repeated":
            client.txn(*unknown)
        while True:
            found = client.get(b"/count")
            value, revision = (int(found.value), found.mod_revision) if found else (0, 0)
            unchanged = pb.Compare(key=b"/count", target=pb.Compare.MOD, result=pb.Compare.EQUAL, mod_revision=revision)
            ESTABLISHED.set()
            unknown = ([] if MISTAKE == "lost-update" else [unchanged], [put(b"/count", b"%d" % (value + 1))])
            client.txn(*unknown)
            unknown = None
            time.sleep(0.2)

    with_members(step)


def reader():
    token = None

    def step(client):
        nonlocal token
        if token is None or MISTAKE != "no-new-login":
            token = Auth(client).authenticate(os.environ["ETCD_USERNAME"], os.environ["ETCD_PASSWORD"])
        client.metadata = [("token", token)]
        while True:
            client.get(b"/config/a")
            time.sleep(0.2)

    with_members(step)


if __name__ == "__main__":
    clients = (watcher, laggard, mirror, skipper, waiter, registrant, holder, insister, mutex, counter, reader)
    {client.__name__: client for client in clients}[sys.argv[1]]()
