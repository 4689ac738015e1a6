"""locks.py: requests to the Lock service.

Belongs here: what several test files share. Never here: tests (test_lock_election.py).
"""

from schema import lock


def do_lock(client, name, lease=0, seconds=20.0):
    return client.unary("/v3lockpb.Lock/Lock", lock.LockRequest(name=name, lease=lease),
                        lock.LockResponse, seconds)
