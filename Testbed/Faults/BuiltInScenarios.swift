// BuiltInScenarios.swift: the scenarios that have names.
// Belongs here: their texts, each beginning with a one-line summary. Never here: parsing (Scenario.swift).

let builtInScenarios: KeyValuePairs<String, String> = [
    "mixed": """
    # The short faults that apply to the program, in an order that the seed chooses.
    faults any
    fault reset after watch wait 200ms..1s
    fault reset after keepalive 1..3
    fault compact wait 200ms..1s
    fault stall wait 200ms..1s last 1s..4s
    fault partition wait 200ms..1s
    fault kill wait 200ms..1s last 200ms..2s
    fault freeze wait 200ms..1s last 200ms..2s
    fault quorum wait 200ms..1s last 1s..3s
    fault expire after keepalive 1..3
    fault drop after write 1..5
    """,
    "restart": """
    # Kills the member that serves a watch, twice, because some clients recover only once.
    fault kill after watch wait 200ms..1s last 200ms..1s
    fault kill after watch wait 200ms..1s last 200ms..1s
    """,
    "quorum": """
    # Loses and regains quorum.
    fault quorum wait 1s..2s last 1s..3s
    """,
    "compaction": """
    # Compacts past a watch while it is disconnected.
    fault compact wait 200ms..1s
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
    # Ends a lease that is being renewed.
    fault expire after keepalive 1..3
    """,
    "lock": """
    # Ends the lease of a lock while it is held.
    fault expire after lock wait 500ms..1500ms
    """,
    "campaign": """
    # Ends a candidate's lease while it waits for a lock or an election.
    fault rival last 300ms..1s
    """,
    "lost-response": """
    # Commits a write and drops its response.
    fault drop after write 1..3
    """,
    "token": """
    # Invalidates the program's authentication token.
    fault token wait 200ms..1s
    """,
    "none": """
    # No faults, except those that the program asks for through the HTTP API.
    """,
]
