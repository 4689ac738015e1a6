"""test_on_kubernetes.py: what Deploy/ has for Kubernetes, given to its own API server, with controllers and scheduler.

These take its programs, so they run only where KUBE_BIN names their directory: `KUBE_BIN=DIR pytest -m slow
test_on_kubernetes.py`. Belongs here: what Kubernetes makes of the manifests. Never here: the chart (test_helm.py);
members that come and go at random, which is `make statefulset KUBE_BIN=DIR` (scaling.py).
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster import wait_until
from kubeset import KubernetesSet
from scaling import begin, tell
from statefulset import NAMESPACE

pytestmark = [
    pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns, pytest.mark.slow,
    pytest.mark.skipif("KUBE_BIN" not in os.environ, reason="KUBE_BIN names no programs of Kubernetes")]
SECONDS = 120.0


@pytest.fixture(scope="module")
def played() -> Iterator[KubernetesSet]:
    """Three members, of the plain manifests."""
    with KubernetesSet(Path(os.environ["KUBE_BIN"])) as members:
        try:
            begin(members)
            yield members
        finally:
            tell(members)


def test_members_may_read_how_many_are_wanted_and_nothing_else(played: KubernetesSet):
    review = played.api.ask("POST", "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews",
                            {"spec": {"namespace": NAMESPACE}}, user=played.api.token)
    # Everybody may ask what he may.
    rules = [rule for rule in review["status"]["resourceRules"]
             if not {"authorization.k8s.io", "authentication.k8s.io"} & set(rule["apiGroups"])]
    assert rules == [{"verbs": ["get"], "apiGroups": ["apps"], "resources": ["statefulsets"],
                      "resourceNames": ["martlet"]}]


def test_a_pod_that_stays_needs_this_role_to_know_it(played: KubernetesSet):
    pod, unread = played.pods[0], "cannot read the StatefulSet's replica count"
    pod.run_hook(SECONDS)
    assert pod.log().count("--- hook: 0") == 1 and unread not in pod.log()
    binding = played.api.kubectl("get", "rolebinding", "martlet", "--output=json")
    played.api.kubectl("delete", "rolebinding", "martlet")
    try:
        def refused() -> bool:
            pod.run_hook(SECONDS)
            return unread in pod.log()
        wait_until(refused, "the API server refuses", SECONDS)
        assert "the API server returned status 403" in pod.log()
    finally:
        played.api.kubectl("replace", "--force", "--filename=-", given=json.loads(binding))
