// StandbyBug.swift: planted bugs for the simulation of a source and its standby.
// Belongs here: the switches. Never here: the checks that find them (Tests/StandbyTests).

#if SIMULATION
    /// A bug that the simulation of two clusters has to find.
    package enum StandbyBug: String, CaseIterable, Sendable {
        /// A reconnection does not compare the source's history with the standby's.
        case historyUnchecked
        /// The replay of a snapshot applies the first changes of a revision alone.
        case partOfRevisionApplied
        /// An overtaken standby copies a source without checking that it descends from the standby's state.
        case ancestryUnchecked
        /// An overtaken standby replaces data that no backup has.
        case replacedWithoutBackup
        /// A leader that cannot reach the source keeps its leadership.
        case volunteerIgnored
        /// The quiet period does not depend on the pauses between the source's writes.
        case pausesIgnored
        /// A copy that is repeated keeps the rows of the earlier data.
        case oldKeysKept
        /// A linearizable read does not wait for the source's revision.
        case barrierPassedEarly
        /// A standby expires leases by its own clock.
        case leasesExpire
        /// A promotion ignores leases that are being renewed.
        case renewalsIgnored
        /// A promotion ignores writes to the source.
        case writesIgnored
        /// A promotion does not restart the TTLs of leases.
        case leasesNotRestarted

        // The remaining bugs need relaying.
        /// A response or a linearizable read does not wait until the source's revision is applied.
        case revisionNotAwaited
        /// A write is acknowledged although a forced promotion has lost it.
        case lostWriteAcknowledged
        /// A write whose connection has broken is sent again.
        case unknownWriteResent
        /// A member reports that it holds writes while some are still open.
        case openWritesIgnored
        /// A member sends writes to the source again before it knows how the promotion has ended.
        case holdReleasedEarly
        /// A promotion ignores writes whose outcome is unknown.
        case unknownOutcomeIgnored
        /// A promotion ignores direct writes.
        case directWritesIgnored
        /// Events are not applied while the leader waits for another call.
        case eventsWaitForCalls
        /// A member dials no other endpoint until its connection has failed.
        case hungMemberKept
        /// A leader without a route to the source ignores that other members have one.
        case cutOffLeaderStays
        /// A connection is used if the cluster's ID and revision are right.
        case separateClusterAccepted

        // These need a rollback too.
        /// The leader executes writes until the switch.
        case switchWithoutHold
        /// A write that the leader has refused during the hold fails.
        case heldWriteFails
        /// A compaction removes revisions that etcd lacks.
        case historyNotKept
        /// Leases without keys are not copied.
        case leasesNotReconciled
        /// A replayed revision is executed again if it arrives twice.
        case replayUnguarded
        /// A replayed revision is executed if it arrives before its predecessor.
        case replayUnordered
        /// A key's deletion is sent while the call that creates it is open.
        case deletionOvertakes
        /// The replay goes on while calls of a broken connection may still arrive.
        case lateCallsIgnored
        /// etcd's keys are not compared before the replay.
        case targetUnchecked

        // These need a source that begins to require client certificates.
        /// A standby without a certificate takes an outage of the source for a refusal.
        case outageCloses
        /// A standby without a certificate stays open after the source has refused it.
        case lateDemandIgnored
        /// A standby follows although it could not find out whether the source requires a certificate.
        case failedTrialIgnored

        // Set before a run begins, in a process that runs nothing else.
        package nonisolated(unsafe) static var planted: StandbyBug?

        package var isPlanted: Bool { Self.planted == self }

        package enum Scenario { case following, promotion, outages, rollback, access }

        /// The part of the simulation that can find the bug.
        package var scenario: Scenario {
            let starts: [(Self, Scenario)] = [
                (.outageCloses, .access), (.switchWithoutHold, .rollback),
                (.eventsWaitForCalls, .outages),
                (.revisionNotAwaited, .promotion),
            ]
            return starts.first { start, _ in Self.allCases.drop { $0 != start }.contains(self) }?.1
                ?? .following
        }
    }
#endif
