// SimulatedDisk+Faults.swift: how tests and the simulator make a disk fail or lose power.
// Belongs here: these controls. Never here: corruption (SimulatedDisk+Contents.swift), when to use them.

extension SimulatedDisk {
    // MARK: failing operations

    /// Error rates need a seeded disk, and it is the caller who waits for the latencies.
    package var faults: DiskFaults {
        get { locked { injector.faults } }
        set { locked { injector.faults = newValue } }
    }

    /// The highest `faults.syncMicroseconds` set so far.
    package var syncMicrosecondsMax: UInt64 { locked { injector.syncMicrosecondsMax } }

    /// Whether `faults` never had errors, no bit was flipped and `operationsLeft` is nil; a slow disk is healthy.
    package var isHealthy: Bool { locked { !injector.isSuspect && injector.operationsLeft == nil } }

    package var reads: Int { locked { readCount } }
    package var bytesRead: Int { locked { readByteCount } }

    /// The mutations so far, including failed ones; a seeded disk runs for too long to record them.
    package var operations: [DiskOperation] { locked { injector.operations } }

    /// Makes a mutation fail; they are numbered from 1.
    package func inject(_ fault: ScriptedFault, atOperation number: Int) {
        locked { injector.faultsByNumber[number] = fault }
    }

    /// Makes the next `count` operations of a kind fail, instead of any that were requested earlier.
    package func inject(_ fault: ScriptedFault, onNext kind: OperationKind, count: Int = 1) {
        locked { injector.faultsByKind[kind] = Array(repeating: fault, count: count) }
    }

    /// Limits the total size of all files.
    package func setCapacity(_ bytes: UInt64) { locked { injector.faults.capacityBytes = bytes } }

    /// Like `setCapacity`, but `freeBytes` does not reflect the limit, as with a user's quota.
    package func setQuota(_ bytes: UInt64) { locked { injector.quotaBytes = bytes } }

    /// Makes overwrites need free space too, as on btrfs and ZFS; the old space is freed at once.
    package func copyOnWrite() { locked { injector.copiesOnWrite = true } }

    // MARK: restarting on the same disk

    /// The number of mutations that succeed before the power fails; nil if no power loss is pending.
    ///
    /// Reads keep working, so that the process can finish its step before it is stopped.
    package var operationsLeft: Int? {
        get { locked { injector.operationsLeft } }
        set { locked { injector.operationsLeft = newValue } }
    }

    /// Called once, at the first mutation that `operationsLeft` refuses; it must not use the disk.
    package var onPowerLoss: (() -> Void)? {
        get { locked { injector.onPowerLoss } }
        // The old closure may own a `DiskLock`, which cannot be released under the lock.
        set { withExtendedLifetime(onPowerLoss) { locked { injector.onPowerLoss = newValue } } }
    }

    /// Closes the process's files and locks; its unsynced writes stay in the page cache.
    package func processEnded() {
        locked {
            generation += 1
            locks.removeAll()
            injector.operationsLeft = nil
        }
        onPowerLoss = nil
    }

    /// Ends the process with a power loss; `loss` decides which unsynced changes survive.
    package func powerLost(_ loss: PowerLoss) {
        processEnded()
        func survives() -> Bool { loss == .some ? injector.tossCoin() : loss == .everything }
        locked {
            powerLossCount += 1
            tree = tree.afterPowerLoss(survives) { inode in
                inode.contents.losePower(sizeFollowsData: false, survives)
                return inode
            }
        }
    }

    package var hasLostPower: Bool { locked { powerLossCount > 0 } }

    /// Ends the process and removes all files.
    package func wipe() {
        processEnded()
        locked { tree = FileTree() }
    }

    // MARK: restarting on a copy

    /// Crashes the machine at the mutation after number `count`; from then on, reads fail too.
    package func crash(afterOperation count: Int) { locked { injector.crashPoint = count } }

    package var isCrashed: Bool { locked { injector.isCrashed } }

    /// Crashes the machine now, and returns a `copy` to restart on.
    package func afterCrash(_ survival: Survival) -> SimulatedDisk {
        locked { injector.isCrashed = true }
        return copy(survival)
    }

    /// Returns the disk as a power loss would leave it now; what a sync failed to persist is always lost.
    package func copy(_ survival: Survival) -> SimulatedDisk {
        let next = SimulatedDisk(reservesSpace: reservesSpace)
        var coin = SurvivalCoin(survival)
        let survives = { coin.survives() }
        locked {
            next.injector.faults.capacityBytes = injector.faults.capacityBytes
            next.injector.copiesOnWrite = injector.copiesOnWrite
            next.tree = tree.afterPowerLoss(survives) { inode in
                var contents = inode.contents
                contents.discardFailedSectors()
                contents.losePower(sizeFollowsData: true, survives)
                return Inode(contents)
            }
        }
        return next
    }
}
