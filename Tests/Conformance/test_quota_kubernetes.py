"""test_quota_kubernetes.py: under a real API server, one quota rule contains runaway clients that stop etcd.

Belongs here: what Quotas.md promises for Kubernetes. It needs Kubernetes' binaries in KUBE_BIN, so it is no part of the
gate. Never here: how rules are managed and counted.
"""

from __future__ import annotations

import base64
import itertools
import json
import os
import subprocess
import threading
import time
import urllib.error
import urllib.request
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest

from cluster import wait_until
from launch.control import Control, find_tools
from launch.flags import member_flags, tls_flags
from launch.processes import Failure
from migration import martlet, tool
from quotas import RECOMMENDED
from server import binary
from targets import needs

pytestmark = [pytest.mark.martlet, pytest.mark.target("quota-kubernetes"), needs("KUBE_BIN")]

QUOTA_BYTES = 32 << 20
# The API server keeps one to two intervals of history. The updates must fill etcd in that time.
COMPACTION_SECONDS = 15
NO_SPACE = "etcdserver: mvcc: database space exceeded"
REFUSED = f"500 {NO_SPACE}"
REPORTS = "/apis/x.example/v1/namespaces/default/reports"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
PODS = "/api/v1/namespaces/default/pods"
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": "reports.x.example"},
    "spec": {"group": "x.example", "scope": "Namespaced", "names": {"kind": "Report", "plural": "reports"},
             "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
                 "openAPIV3Schema": {"type": "object", "properties": {"data": {"type": "string"}}}}}]}}


@pytest.fixture
def control(tmp_path, monkeypatch, request):
    """An API server on one member of the store that the parameter names."""
    control = Control(tmp_path, find_tools(Path(os.environ["KUBE_BIN"])) | {"martlet": str(binary())}, 1)
    plane, usual = control.plane, control.plane.api_server
    url = f"https://{plane.host}:{plane.members[1]}"
    monkeypatch.setattr(plane, "member", lambda _: [
        str(binary() if request.param == "martlet" else tool(request.param)),
        *member_flags("m", tmp_path / "data", url, f"http://{plane.host}:{plane.members[1] + 1}"),
        *tls_flags(plane.pair, plane.ca), f"--quota-backend-bytes={QUOTA_BYTES}"])
    monkeypatch.setattr(plane, "api_server", lambda number: [
        *usual(number), f"--etcd-compaction-interval={COMPACTION_SECONDS}s"])
    for name, value in (plane.store_variables() | {"ETCDCTL_ENDPOINTS": url}).items():
        monkeypatch.setenv(name, value)
    try:
        control.run_members()
        control.run_api_servers()
        control.kubectl("create", "--filename=-", given=DEFINITION)
        control.kubectl("create", "serviceaccount", "default")
        control.kubectl("wait", "--for=condition=established", "--timeout=120s", "crd/reports.x.example")
        assert not write(control, "POST", LEASES, {"metadata": {"name": "node"}})
        yield control
    finally:
        control.processes.end()


def etcdctl(*arguments):
    return subprocess.run([tool("etcdctl-3.5"), "--command-timeout=60s", *arguments], capture_output=True, text=True)


def revision():
    return json.loads(etcdctl("get", "none", "--write-out=json").stdout)["header"]["revision"]


def write(control, method, path, body):
    """Returns the error, or None on success. It never retries."""
    request = urllib.request.Request(
        f"https://{control.plane.host}:{control.plane.api_servers[1]}{path}", json.dumps(body).encode(),
        {"Authorization": f"Bearer {control.plane.tokens['admin']}",
         "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=90, context=control.trust) as response:
            response.read()
    except urllib.error.HTTPError as error:
        return f"{error.code} {json.load(error)['message']}"
    return None


def random_text(size):
    """Random, so that compression cannot keep the store below its quota."""
    return base64.b64encode(os.urandom(size * 3 // 4)).decode()


def create(control, size=200_000):
    return write(control, "POST", REPORTS, {
        "apiVersion": "x.example/v1", "kind": "Report", "data": random_text(size),
        "metadata": {"name": os.urandom(8).hex(), "finalizers": ["x.example/keep"]}})


def reports(control):
    """The name of each report, and whether it is marked for deletion."""
    lines = control.kubectl("get", "reports", "--output=jsonpath={range .items[*]}"
                            '{.metadata.name} {.metadata.deletionTimestamp}{"\\n"}{end}').splitlines()
    return {words[0]: len(words) > 1 for words in map(str.split, lines)}


def creations(control):
    while True:
        yield create(control)


def updates(control):
    for _ in range(4):
        assert not create(control, 500_000)
    for name in itertools.cycle(reports(control)):
        yield write(control, "PATCH", f"{REPORTS}/{name}", {"data": random_text(500_000)})


def renew_lease(control):
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    return write(control, "PATCH", f"{LEASES}/node", {"spec": {"renewTime": now}})


def create_pod(control):
    return write(control, "POST", PODS, {"metadata": {"name": os.urandom(8).hex()},
                                         "spec": {"containers": [{"name": "web", "image": "web"}]}})


@contextmanager
def bystander(control):
    """Renews a node lease and creates a pod four times a second; yields the growing list of their results."""
    results, done = [], threading.Event()

    def work():
        while not done.wait(0.25):
            results.extend([renew_lease(control), create_pod(control)])

    with ThreadPoolExecutor(1) as pool:
        working = pool.submit(work)
        try:
            yield results
        finally:
            done.set()
        working.result()


def until_refused(writes):
    start = time.monotonic()
    for accepted, error in enumerate(writes):
        if error:
            assert accepted > 0 and error == REFUSED
            print(f"{writes.__name__}: refused after {accepted} writes and {time.monotonic() - start:.0f} s")
            return
        assert time.monotonic() - start < 300, f"none of {accepted} writes was refused"


def persist(writes):
    """Writes on until more than the store's quota was offered, and the API server has compacted past the refusal."""
    refusal, start, results = revision(), time.monotonic(), Counter()
    while results.total() < 150 or "compacted" not in etcdctl("get", "none", f"--rev={refusal}").stderr:
        assert time.monotonic() - start < 300, "the API server does not compact"
        results.update(itertools.islice(writes, 10))
        time.sleep(0.5)
    assert set(results) <= {None, REFUSED}
    print(f"then {results[REFUSED]} refused and {results[None]} accepted in {time.monotonic() - start:.0f} s")


def compact():
    done = etcdctl("compaction", "--physical", str(revision()))
    assert done.returncode == 0, done.stderr


def clean_up(control):
    """Compacts and deletes until no report is left; returns the number of rounds."""
    for rounds in range(1, 10):
        compact()
        try:
            control.kubectl("delete", "reports", "--all", "--wait=false")
        except Failure as error:
            # Marking an object for deletion writes a new version of it, and the headroom holds only some of those.
            assert all(line.endswith(f"Error from server: {NO_SPACE}") for line in str(error).splitlines()), error
        # This stands in for the controller. Removing the last finalizer deletes the key, which is never refused.
        for name, marked in reports(control).items():
            if marked:
                assert not write(control, "PATCH", f"{REPORTS}/{name}", {"metadata": {"finalizers": None}})
        if not reports(control):
            compact()
            return rounds
    raise AssertionError("the reports cannot be deleted")


def assert_healthy(control):
    alarms = etcdctl("alarm", "list")
    assert (alarms.returncode, alarms.stdout) == (0, "")
    assert json.loads(control.fetch(control.plane.members[1], "/health"))["health"] == "true"
    assert control.fetch(control.plane.api_servers[1], "/readyz") == b"ok"


@pytest.mark.parametrize("control", ["martlet"], indirect=True)
def test_one_rule_contains_both_runaways_and_the_operator_can_clean_up(control):
    # The limit on current values is scaled down to this store.
    martlet("quota", "set", *RECOMMENDED, f"--current-bytes={QUOTA_BYTES // 4}")
    with bystander(control) as results:
        # The second runaway also shows that the API server still compacts after the manual compactions.
        for runaway, rounds_max in (creations, 1), (updates, 1):
            writes = runaway(control)
            until_refused(writes)
            before = len(results)
            persist(writes)
            assert len(results) > before
            assert_healthy(control)
            rounds = clean_up(control)
            print(f"rounds of compaction and deletion: {rounds}")
            assert rounds <= rounds_max
            # Half of the limit is written again.
            assert [create(control, QUOTA_BYTES // 32) for _ in range(4)] == [None] * 4
            assert clean_up(control) == 1
    print(f"{len(results) // 2} lease renewals and as many pod creations")
    assert set(results) == {None}
    assert_healthy(control)


@pytest.mark.parametrize("control", ["martlet"], indirect=True)
def test_services_and_endpoints_share_one_child(control):
    expected = [f"/registry/services/{kind}/default/kubernetes" for kind in ("endpoints", "specs")]
    wait_until(lambda: etcdctl("get", "/registry/services/", "--prefix", "--keys-only").stdout.split() == expected,
               "the API server's own Service and Endpoints")


@pytest.mark.parametrize("control", ["etcd-3.5"], indirect=True)
@pytest.mark.parametrize("runaway", [creations, updates])
def test_the_same_runaway_stops_etcd(control, runaway):
    with bystander(control):
        until_refused(runaway(control))
    wait_until(lambda: "NOSPACE" in etcdctl("alarm", "list").stdout, "the alarm", 60)
    assert renew_lease(control) == REFUSED
    assert create_pod(control) == REFUSED
