"""test_pod_addresses.py: members find a recreated pod through EndpointSlices or DNS, whichever of them works.

Belongs here: one source of addresses failing at a time. Never here: how fast a pod is ready (Tests/Kubernetes).
"""

from __future__ import annotations

import pytest

from cluster import wait_until
from scaling import begin, check_members, tell
from statefulset import StatefulSet

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]

SECONDS = 90


def move(played: StatefulSet, number: int) -> None:
    """Recreates the pod until it has another address, and waits until it is ready."""
    old = played.pods[number].host
    while played.pods[number].host == old:
        played.evict(number)
        wait_until(lambda: played.settled, "the recreated pod is ready", SECONDS)
    check_members(played)


def test_a_recreated_pod_is_found_with_stale_dns_and_without_the_api_server():
    with StatefulSet(5) as played:
        try:
            begin(played)
            played.api.down = True
            move(played, 1)
            wait_until(lambda: "cannot read the Service's endpoints" in played.pods[0].log(),
                       "a member warns", SECONDS)
            played.api.down, played.names.frozen = False, True
            move(played, 2)
        except BaseException:
            tell(played)
            raise
