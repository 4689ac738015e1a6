"""leadership.py: transfers the leadership from member to member, and reports every other change of term.

Belongs here: polling Status, and MoveLeader. Never here: the members' processes (members.py).
"""

from __future__ import annotations

import threading
import time

import grpc

from greedy.members import LimitedCluster
from greedy.report import Report

POLL_SECONDS = 0.5


class Leadership:
    """Polls and transfers on one thread, so that a requested term is never mistaken for an election."""

    def __init__(self, cluster: LimitedCluster, report: Report, first: int, interval: float) -> None:
        self.cluster, self.report, self.interval = cluster, report, interval
        self.ids = [cluster.member_id(member) for member in cluster.members]
        cluster.hand_over(cluster.members[first])
        self.target = first
        self.leader, self.term = cluster.reign()
        self.requested: tuple[int, int] | None = None  # leader and term
        self.transfers = 0
        self.database_peak = 0
        self.polled = time.monotonic()

    def run(self, stop: threading.Event) -> None:
        due = time.monotonic() + self.interval
        while not stop.wait(POLL_SECONDS):
            self._poll()
            if time.monotonic() > due:
                self._transfer()
                due = time.monotonic() + self.interval
        self._poll()

    def _poll(self) -> None:
        since, self.polled = self.polled, time.monotonic()
        for member in self.cluster.members:
            try:
                status = self.cluster.client(member).status()
            except grpc.RpcError:
                continue
            self.database_peak = max(self.database_peak, status.dbSizeInUse)
            if not status.leader or status.raftTerm <= self.term:
                continue
            name = self.cluster.guards[self.ids.index(status.leader)].name
            if (status.leader, status.raftTerm) == self.requested:
                self.transfers += 1
                self.report.note(f"leadership transferred to {name}")
            else:
                self.report.finding("election", f"{name} leads in term {status.raftTerm}, after {self.term}", since)
            self.leader, self.term = status.leader, status.raftTerm

    def _transfer(self) -> None:
        self.target = (self.target + 1) % len(self.ids)
        if self.ids[self.target] == self.leader:
            return
        # This stays set after an error, because a transfer that timed out may still complete.
        self.requested = self.ids[self.target], self.term + 1
        try:
            self.cluster.client(self.ids.index(self.leader)).move_leader(self.ids[self.target])
        except grpc.RpcError as error:
            self.report.error("MoveLeader", f"{error.code().name}: {error.details()}")
