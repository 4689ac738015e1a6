"""bursts.py: hundreds of concurrent requests of a few bytes, each with a large response.

Belongs here: leases, roles, elections and writes that read. Never here: ranges (reads.py).
"""

from __future__ import annotations

from google.protobuf.message import Message

from client import op_put
from greedy.channel import framed
from greedy.job import Job, path
from greedy.keys import MB, Shape, incompressible
from schema import election, pb


def burst(job: Job, method: str, request: Message, count: int) -> None:
    """Sends the calls on one connection, and then either reads all responses or disconnects early."""
    channel, body = job.connect(), framed(request.SerializeToString())
    calls = [channel.start(method, body) for _ in range(count)]
    if job.flip():
        job.finish(channel, calls)
    else:
        channel.pump(seconds=0.5)
        channel.socket.close()


def lease_lists(job: Job) -> None:
    """Lists a lease's keys of 1 MB up to 3,000 times at once."""
    lease = job.retry("Lease/LeaseGrant", pb.LeaseGrantRequest(TTL=600), is_idempotent=True).integers[2]
    job.write(job.keys(Shape(2_000, 1, key_padding=500)), lease, is_idempotent=True)
    burst(job, path("Lease/LeaseTimeToLive"), pb.LeaseTimeToLiveRequest(ID=lease, keys=True), job.pick(300, 3_000))


def role_reads(job: Job) -> None:
    """Reads a role with permissions of 300 kB 1,000 times at once."""
    name = f"role-{job.number}"
    job.retry("Auth/RoleAdd", pb.AuthRoleAddRequest(name=name))
    try:
        for number in range(30):
            job.retry("Auth/RoleGrantPermission",
                      pb.AuthRoleGrantPermissionRequest(name=name, perm={"key": incompressible(10_000, number)}))
        burst(job, path("Auth/RoleGet"), pb.AuthRoleGetRequest(role=name), 1_000)
    finally:
        job.retry("Auth/RoleDelete", pb.AuthRoleDeleteRequest(role=name))


def election_reads(job: Job) -> None:
    """Sends a leader's value of 1 MB to 300 observers, and reads it 400 times at once."""
    keys, channel, received = job.filled(Shape(1, 1)), job.connect(), []
    request = election.LeaderRequest(name=keys.prefix[:-1])
    calls = [channel.start("/v3electionpb.Election/Observe", framed(request.SerializeToString()),
                           lambda message: received.append(len(message))) for _ in range(300)]
    channel.pump(lambda: len(received) >= len(channel.calls))
    job.retry("KV/Put", pb.PutRequest(key=keys.key(0), value=incompressible(MB, 0)), is_idempotent=True)
    channel.pump(lambda: sum(received) // MB >= len(channel.calls))
    channel.socket.close()
    for call in calls:
        if call.error:
            job.count(call.error)
    burst(job, "/v3electionpb.Election/Leader", request, 400)


def writes_that_read(job: Job) -> None:
    """Sends 400 small transactions at once, each of which also reads a value of 1 MB."""
    large, small = job.filled(Shape(1, MB, is_compressible=False)), job.keys(Shape(1, 1))
    operations = [pb.RequestOp(request_range=pb.RangeRequest(key=large.key(0))), op_put(small.key(0))]
    burst(job, path("KV/Txn"), pb.TxnRequest(success=operations), 400)


ACTIONS = [lease_lists, role_reads, election_reads, writes_that_read]
