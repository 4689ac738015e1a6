// BuiltInScenarios.swift: the scenarios that have names.
// Belongs here: their texts, each beginning with a one-line summary. Never here: parsing (Scenario.swift).

let builtInScenarios: KeyValuePairs<String, String> = [
    "mixed": """
    # The short faults that apply to the program, in an order that the seed chooses.
    faults any
    coverage on
    fault reset after watch wait 200ms..1s
    fault reset after keepalive 1..3
    fault compact wait 200ms..1s
    fault stall wait 200ms..1s last 1s..4s
    fault partition wait 200ms..1s
    fault kill wait 200ms..1s
    fault freeze wait 200ms..1s last 200ms..2s
    fault quorum wait 200ms..1s last 1s..3s
    fault outage wait 200ms..1s
    fault expire after keepalive 1..3
    fault drop after write 1..5
    fault drop after conditional 1..2
    fault expire after lock
    fault expire after lock 2
    fault race
    """,
    "restart": """
    # Kills the member that serves a watch, twice, because some clients recover only once.
    fault kill after watch wait 200ms..1s last 200ms..1s
    fault kill after watch wait 200ms..1s
    fault race optional
    """,
    "failover": """
    # Kills the member that the program uses, and expects it to continue on another.
    endpoints all
    fault kill wait 1s..2s
    fault kill wait 1s..2s
    """,
    "outage": """
    # Resets all connections for some seconds, and counts the retries.
    fault outage wait 1s..2s last 4s
    """,
    "busy": """
    # Writes deletions, transactions, a burst, and empty and large values to the watched keys.
    fault busy wait 1s
    """,
    "stale": """
    # Leaves the program only a member that is behind. It needs --view.
    fault stale wait 1s..2s
    """,
    "leaders": """
    # Isolates, pauses and kills the leading copy. It needs --copies.
    fault isolate wait 2s..5s
    fault pause wait 2s..5s
    fault crash wait 2s..5s
    """,
    "race": """
    # Changes a key between the pages of a list, or between a list and the watch that follows it.
    fault race
    """,
    "quorum": """
    # Loses and regains quorum.
    fault quorum wait 1s..2s last 1s..3s
    """,
    "compaction": """
    # Compacts past a watch while it is disconnected.
    fault compact wait 200ms..1s
    fault race optional
    """,
    "stall": """
    # Delays a watch's events while keys change.
    fault stall wait 200ms..1s last 2s..5s
    """,
    "partition": """
    # Partitions the member that serves a watch from its peers.
    fault partition wait 200ms..1s
    """,
    "blackhole": """
    # Discards all bytes of a connection without closing it.
    fault blackhole wait 1s..2s
    """,
    "freeze": """
    # Freezes the member that the program uses.
    fault freeze wait 1s..2s
    """,
    "restore": """
    # Restores an older state of the whole cluster.
    fault restore wait 200ms..1s
    """,
    "keepalive": """
    # Breaks the connection that renews a lease.
    fault reset after keepalive 2..3
    """,
    "lease": """
    # Ends the leases that are being renewed.
    fault expire after keepalive 1..3
    """,
    "lock": """
    # Ends the lease of a lock just before the program writes under it, and again for another write.
    fault expire after lock
    fault expire after lock 2 optional
    """,
    "campaign": """
    # Ends a candidate's lease while it waits for a lock or an election.
    fault rival last 300ms..1s
    """,
    "lost-response": """
    # Commits a write and drops its response.
    fault drop after write 1..3
    fault drop after conditional 2 optional
    """,
    "conflict": """
    # Changes a key between the program's read and its write, as a second writer would.
    fault conflict
    """,
    "slow": """
    # Adds latency, and limits the bandwidth.
    fault latency 100ms..300ms jitter 50ms after request wait 1s last 8s
    fault bandwidth 16k after request wait 1s last 8s
    """,
    "token": """
    # Invalidates the program's authentication token, the second time together with its leases.
    fault token wait 200ms..1s
    fault token after keepalive 2 optional
    """,
    "none": """
    # No faults, except those that the program asks for through the HTTP API.
    """,
]
