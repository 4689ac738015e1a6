"""relay.py: carries the packets between the members of a trial, with each link's latency, loss and trace.

The members' bridge ports are isolated from each other, and this process copies Ethernet frames between them. TCP stays
end to end, so handshakes, retransmissions and partitions behave as on a real link. Clients bypass the relay.
Belongs here: delaying and dropping packets. Never here: faults (trials.py). Standard library only.
"""

from __future__ import annotations

import bisect
import heapq
import itertools
import json
import random
import select
import socket
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from launch.network import Network
from launch.processes import Failure

# From linux/if_ether.h and linux/if_packet.h.
ETH_P_ALL, SOL_PACKET, PACKET_VNET_HDR, PACKET_IGNORE_OUTGOING = 3, 263, 15, 23
# A frame follows a virtio_net_hdr, which preserves the state of checksum and segmentation offload.
ETHER_TYPE = 10 + 12
IPV4, ARP = b"\x08\x00", b"\x08\x06"
DESTINATION = {IPV4: ETHER_TYPE + 2 + 16, ARP: ETHER_TYPE + 2 + 24}
FRAME_BYTES_MAX = 1 << 17


@dataclass
class Link:
    """Both directions between two members, as LabRun+Subprocesses.swift writes them. Times are microseconds."""

    ends: list[int]
    latency: list[int]  # the minimum and the maximum
    loss: float
    times: list[int]  # of the trace's samples, if it has any
    latencies: list[int]  # negative for a loss
    length: int
    offset: int = 0

    def delay(self, now: int, prng: random.Random, is_lossy: bool) -> int | None:
        """The time that a packet takes, or None if it is lost."""
        recorded = 0
        if self.times:
            recorded = self.latencies[bisect.bisect_right(self.times, (now + self.offset) % self.length) - 1]
        if is_lossy and (recorded < 0 or prng.random() < self.loss):
            return None
        return prng.randint(*self.latency) + max(recorded, 0)


class Relay:
    """A process of its own, so that the clients' threads cannot delay it. It exits when its input closes."""

    def __init__(self, network: Network, links: Path, seed: int) -> None:
        ports = [network.port(node) for node in range(network.nodes)]
        for port in ports:
            subprocess.run(["ip", "link", "set", port, "type", "bridge_slave", "isolated", "on"], check=True)
        members = [f"{port}={network.host(node)}" for node, port in enumerate(ports)]
        self._child = subprocess.Popen([sys.executable, "-B", __file__, links, str(seed), *members],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        assert self._child.stdout
        if not self._child.stdout.readline():
            raise Failure("the relay did not start")

    def begin_losses(self) -> None:
        """Until this call no packet is lost, so that the cluster can form."""
        assert self._child.stdin
        self._child.stdin.write(b"\n")

    def close(self) -> None:
        """Fails if the relay has crashed, which the members would take for a partition."""
        self._child.communicate()
        if self._child.returncode:
            raise Failure(f"the relay exited with status {self._child.returncode}")


def open_port(name: str) -> socket.socket:
    port = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    port.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    port.setsockopt(SOL_PACKET, PACKET_IGNORE_OUTGOING, 1)
    port.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 22)
    port.bind((name, ETH_P_ALL))
    return port


def carry(ports: list[socket.socket], hosts: list[bytes], links: dict[frozenset[int], Link],
          prng: random.Random) -> None:
    in_flight: list[tuple[int, int, int, bytes]] = []
    arrivals: dict[tuple[int, int], int] = {}  # of the last packet in each direction, which keeps packets in order
    order = itertools.count()
    is_lossy = False
    while True:
        wait = max(0.0, in_flight[0][0] / 1e6 - time.monotonic()) if in_flight else None
        ready = select.select([*ports, sys.stdin], [], [], wait)[0]
        now = time.monotonic_ns() // 1000
        if sys.stdin in ready:
            if not sys.stdin.readline():
                return
            is_lossy = True
        for source, port in enumerate(ports):
            if port not in ready:
                continue
            frame = port.recv(FRAME_BYTES_MAX)
            kind = frame[ETHER_TYPE:ETHER_TYPE + 2]
            address = frame[DESTINATION[kind]:DESTINATION[kind] + 4] if kind in DESTINATION else b""
            if address not in hosts or (target := hosts.index(address)) == source:
                continue
            # A router would answer ARP, so it does not cross the link.
            if kind == ARP:
                heapq.heappush(in_flight, (now, next(order), target, frame))
            elif (delay := links[frozenset((source, target))].delay(now, prng, is_lossy)) is not None:
                arrival = arrivals[source, target] = max(arrivals.get((source, target), 0), now + delay)
                heapq.heappush(in_flight, (arrival, next(order), target, frame))
        while in_flight and in_flight[0][0] <= now:
            _, _, target, frame = heapq.heappop(in_flight)
            with suppress(OSError):  # the target's host has failed
                ports[target].send(frame)


def main() -> None:
    path, seed, *members = sys.argv[1:]
    prng = random.Random(int(seed))
    links = [Link(**fields, offset=prng.randrange(fields["length"])) for fields in json.loads(Path(path).read_text())]
    ports = [open_port(member.split("=")[0]) for member in members]
    hosts = [socket.inet_aton(member.split("=")[1]) for member in members]
    print("ready", flush=True)
    carry(ports, hosts, {frozenset(link.ends): link for link in links}, prng)


if __name__ == "__main__":
    main()
