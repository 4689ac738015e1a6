#!/usr/bin/env python3
"""elections.py: makes the disks of a running cluster hang in turn, and tells what elections cost its clients meanwhile.

    elections.py --cluster "cluster.sh -d DIR" [--hang-ms 250] [--every 5] [--pace-ms 20] [--seconds 600]

The cluster was started with PEER_DISK (cluster.sh). Every few seconds one node's disk hangs for one sync, the next time
another's. Clients put through each node at a pace, open loop: one that hangs does not hold back the next.

elections: from the logs of the nodes, with what each cost: the longest time that the clients of any node were without
an answer, the pace apart, if an election falls into it or into the second after its beginning.
other stalls: times above 20 ms without an election: those of a busy machine and of its disks.
Exit status 1 if a put failed. Needs grpcio (setup.sh: venv).
"""

import argparse
import asyncio
import datetime
import json
import time
from pathlib import Path

import grpc

import rpc
from failover import channel

COST_MS = 20
CATCH_SECONDS = 0.03  # in which a sync begins: the clients' puts want one all the time
AFTERMATH_SECONDS = 1.0
DEADLINE_SECONDS = 10.0


class Client:
    """Puts through one node, and when they were answered."""

    def __init__(self, cluster, node):
        self.node, self.link = node, channel(cluster, node)
        self.put = self.link.unary_unary(rpc.PUT)
        self.answered, self.failed, self.running = [], 0, set()

    async def ask(self):
        try:
            await self.put(rpc.put_request(b"elections/%d" % self.node, b"x" * 100), timeout=DEADLINE_SECONDS)
            self.answered.append(time.time())
        except grpc.RpcError:
            self.failed += 1

    async def work(self, pace, end):
        begin, count = time.time(), 0
        while time.time() < end:
            task = asyncio.ensure_future(self.ask())
            self.running.add(task)
            task.add_done_callback(self.running.discard)
            count += 1
            await asyncio.sleep(max(0.0, begin + count * pace - time.time()))
        if self.running:
            await asyncio.wait(set(self.running))
        await self.link.close()

    def stalls(self, pace):
        """(begin, end, ms beyond the pace) of each time without an answer that is worth a word."""
        times = sorted(self.answered)
        return [(a, b, (b - a - pace) * 1000) for a, b in zip(times, times[1:]) if (b - a - pace) * 1000 > COST_MS]


async def hang(disks, milliseconds, every, end):
    """One sync of one disk at a time lasts so much longer."""
    count = 0
    while time.time() + every < end:
        await asyncio.sleep(every)
        disk = disks[count % len(disks)]
        disk.write_text(str(milliseconds))
        await asyncio.sleep(CATCH_SECONDS)
        disk.unlink()
        count += 1
    return count


def elections(logs, since):
    """When a node became leader, in order."""
    times = []
    for log in logs:
        for line in log.read_text(errors="replace").splitlines():
            if '"became leader"' in line:
                times.append(datetime.datetime.fromisoformat(json.loads(line)["ts"].replace("Z", "+00:00")).timestamp())
    return sorted(one for one in times if one > since)


async def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cluster", required=True)
    parser.add_argument("--hang-ms", type=int, default=250)
    parser.add_argument("--every", type=float, default=5)
    parser.add_argument("--pace-ms", type=float, default=20)
    parser.add_argument("--seconds", type=float, default=600)
    options = parser.parse_args()
    cluster = rpc.Cluster(options.cluster)
    folders = [Path(data).parent for data in cluster.dirs]
    clients = [Client(cluster, node) for node in range(len(folders))]
    begin, pace = time.time(), options.pace_ms / 1000
    end = begin + options.seconds
    hangs, *_ = await asyncio.gather(
        hang([folder / "disk" for folder in folders], options.hang_ms, options.every, end),
        *(client.work(pace, end) for client in clients))
    found = elections([folder / "log" for folder in folders], begin)
    stalls = [stall for client in clients for stall in client.stalls(pace)]
    costs = [max((ms for a, b, ms in stalls if a - AFTERMATH_SECONDS < one < b + AFTERMATH_SECONDS), default=0.0)
             for one in found]
    others = [ms for a, b, ms in stalls
              if not any(a - AFTERMATH_SECONDS < one < b + AFTERMATH_SECONDS for one in found)]
    print("disk stalls of %d ms: %d; puts: %d acknowledged, %d failed" % (
        options.hang_ms, hangs, sum(len(one.answered) for one in clients), sum(one.failed for one in clients)))
    print("elections: %d; client stalls that they caused: %s" % (
        len(found), ", ".join("%.0f ms" % cost for cost in costs) or "none"))
    print("other stalls above %d ms: %d, longest %.0f ms" % (COST_MS, len(others), max(others, default=0.0)))
    raise SystemExit(any(one.failed for one in clients))


if __name__ == "__main__":
    asyncio.run(main())
