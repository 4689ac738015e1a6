"""test_undo_kubernetes.py: a namespace that a real control plane has deleted is brought back.

Belongs here: what Undo.md promises for Kubernetes. It needs Kubernetes' binaries in KUBE_BIN, so it is no part of the
gate. Never here: plans and sources (test_undo.py).
"""

from __future__ import annotations

import json
import os
import re
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from archives import next_second, wait_archived
from cluster import wait_until
from launch.control import Control, find_tools
from launch.processes import Failure
from migration import martlet
from server import binary, free_port
from targets import needs

pytestmark = [pytest.mark.martlet, pytest.mark.target("recovery"), needs("KUBE_BIN")]

KINDS = "deployments,replicasets,pods,secrets,configmaps,serviceaccounts,services,shops"
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": "shops.x.example"},
    "spec": {"group": "x.example", "scope": "Namespaced", "names": {"kind": "Shop", "plural": "shops"},
             "versions": [{"name": "v1", "served": True, "storage": True,
                           "schema": {"openAPIV3Schema": {"type": "object"}}}]}}


@pytest.fixture
def control(tmp_path, monkeypatch, request):
    plane = Control(tmp_path, find_tools(Path(os.environ["KUBE_BIN"])) | {"martlet": str(binary())}, 1)
    plane.processes.environment.update(ETCD_MARTLET_BACKUP_DIR=str(tmp_path / "backups"),
                                       ETCD_MARTLET_BACKUP_CONTINUOUS="true")
    usual = plane.plane.api_server
    interval = getattr(request, "param", "5m")
    monkeypatch.setattr(plane.plane, "api_server", lambda number: [
        *usual(number), f"--etcd-compaction-interval={interval}", "--delete-collection-workers=16"])
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    for name, value in plane.plane.store_variables().items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", f"https://{plane.plane.host}:{plane.plane.members[1]}")
    try:
        plane.run_members()
        plane.run_api_servers()
        yield plane
    finally:
        plane.processes.end()


def identities(control):
    return {(item["kind"], item["metadata"]["name"]):
            (item["metadata"]["uid"], [owner["uid"] for owner in item["metadata"].get("ownerReferences", [])],
             item.get("data")) for item in control.objects(KINDS, "--namespace=shop")}


def fill(control):
    control.kubectl("create", "--filename=-", given=DEFINITION)
    control.kubectl("wait", "--for=condition=established", "crd/shops.x.example")
    control.kubectl("create", "namespace", "shop")
    for arguments in ("deployment web --image=web --replicas=3", "deployment cart --image=cart --replicas=2",
                      "secret generic token --from-literal=key=secret", "service clusterip web --tcp=80"):
        control.kubectl("create", *arguments.split(), "--namespace=shop")
    control.kubectl("create", "--filename=-", given={
        "apiVersion": "x.example/v1", "kind": "Shop", "metadata": {"name": "main", "namespace": "shop"}})
    owner = {"apiVersion": "x.example/v1", "kind": "Shop", "name": "main",
             "uid": identities(control)["Shop", "main"][0]}
    control.kubectl("create", "--filename=-", given={
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "owned", "namespace": "shop", "ownerReferences": [owner]}})
    wait_until(lambda: len(control.objects("pods", "--namespace=shop")) == 5, "the pods", 120)


def is_gone(control):
    try:
        control.kubectl("get", "namespace", "shop")
    except Failure as error:
        return "NotFound" in str(error)
    return False


@pytest.mark.parametrize("control", ["5s"], ids=["compacted"], indirect=True)
@pytest.mark.parametrize("controllers", ["stopped", "restarted"])
def test_a_deleted_namespace_returns_with_its_uids_and_owners(control, tmp_path, controllers):
    def start(name):
        return control.processes.start(name, [*control.plane.controller_manager(), "--leader-elect=false"])

    manager = start("controllers")
    fill(control)
    expected = identities(control)
    moment = next_second()
    control.kubectl("delete", "namespace", "shop", "--wait=false")
    wait_until(lambda: is_gone(control), "the end of the namespace", 120)
    undo = ("undo", "/registry/", "--namespace=shop", f"--to={moment}")
    wait_archived(tmp_path / "backups", 1)
    # A run during which the point is compacted is refused.
    wait_until(lambda: "/archive/" in martlet(*undo, "--dry-run", status=None).stdout, "a compaction", 60)
    manager.stop()
    if controllers == "restarted":
        manager = start("restarted")
        wait_until(lambda: manager.says("Proceeding to collect garbage"), "the garbage collector", 120)
    plan = martlet(*undo, "--yes").stdout
    print(plan)
    assert re.search(r"recreate +/registry/\S+  \(Deployment shop/cart\)", plan)
    if controllers == "stopped":
        manager = start("restarted")
        wait_until(lambda: manager.says("Proceeding to collect garbage"), "the garbage collector", 120)
    # More than one of the collector's discovery periods.
    time.sleep(40)
    assert identities(control) == expected
    # The collector still does its work on them.
    control.kubectl("delete", "deployment", "web", "--namespace=shop")
    wait_until(lambda: len(control.objects("pods", "--namespace=shop")) == 2, "the end of its pods", 60)


PODS = "/api/v1/namespaces/shop/pods"
POD_COUNT = 1000


def start_controllers(control, name):
    manager = control.processes.start(name, [*control.plane.controller_manager(), "--leader-elect=false"])
    wait_until(lambda: manager.says("Proceeding to collect garbage"), "the garbage collector", 120)
    return manager


def start_scheduler(control):
    """Returns a function that counts the gated pods which the scheduler has from its informer."""
    plane, port = control.plane, free_port()
    control.processes.start("scheduler", [
        *plane.scheduler(), "--leader-elect=false", f"--secure-port={port}", f"--bind-address={plane.host}",
        f"--tls-cert-file={plane.pair.cert}", f"--tls-private-key-file={plane.pair.key}",
        "--authorization-always-allow-paths=/metrics"])

    def gated():
        found = re.search(rb'scheduler_pending_pods{queue="gated"} (\d+)', control.fetch(port, "/metrics"))
        return found and int(found[1])

    return gated


def open_request(control, path, method="GET"):
    return urllib.request.urlopen(urllib.request.Request(
        f"https://{control.plane.host}:{control.plane.api_servers[1]}{path}", method=method,
        headers={"Authorization": f"Bearer {control.plane.tokens['admin']}"}), timeout=120, context=control.trust)


def added_by_resumed_watches(control, version):
    """The pods that an informer sees if its watch breaks after every 37 events and resumes at the last version."""
    names, deadline = set(), time.monotonic() + 60
    # The API server also closes watches itself, even before their first event, and informers then reconnect.
    while len(names) < POD_COUNT and time.monotonic() < deadline:
        with open_request(control, f"{PODS}?watch=true&resourceVersion={version}&timeoutSeconds=20") as events:
            for count, event in enumerate(map(json.loads, events), 1):
                assert event["type"] == "ADDED", event
                version = event["object"]["metadata"]["resourceVersion"]
                names.add(event["object"]["metadata"]["name"])
                if count == 37 or len(names) == POD_COUNT:
                    break
    return names


def test_informers_see_every_restored_pod_in_ten_runs(control):
    start_controllers(control, "controllers")
    gated = start_scheduler(control)
    control.kubectl("create", "namespace", "shop")
    wait_until(lambda: control.objects("serviceaccounts", "--namespace=shop"), "the service account", 60)
    # The gate keeps the scheduler from writing to them: an update would show an informer a pod that it had missed.
    spec = {"containers": [{"name": "web", "image": "web"}], "schedulingGates": [{"name": "x.example/wait"}]}
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: control.ask("POST", PODS, {"metadata": {"name": f"p{number}"}, "spec": spec}),
                      range(POD_COUNT)))
        wait_until(lambda: gated() == POD_COUNT, "the pods in the scheduler", 120)
        for run in range(10):
            moment = next_second()
            with open_request(control, PODS, "DELETE") as response:
                response.read()
            wait_until(lambda: gated() == 0, "the deletions in the scheduler", 120)
            version = control.ask("GET", PODS)["metadata"]["resourceVersion"]
            watching = pool.submit(added_by_resumed_watches, control, version)
            done = martlet("undo", "/registry/pods/shop/", f"--to={moment}", "--yes")
            assert f"Plan: {POD_COUNT} to recreate" in done.stdout
            assert len(watching.result()) == POD_COUNT, control.api_servers[1].log.read_text()[-3000:]
            wait_until(lambda: gated() == POD_COUNT, "all restored pods in the scheduler", 60)
            print(f"run {run + 1}: the scheduler and a resumed watch saw {POD_COUNT} pods")


def deploy_database(control, volume):
    """A StatefulSet that owns its claim, which is bound to a new volume; returns the claim's UID."""
    storage = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    labels = {"app": "db"}
    control.kubectl("create", "--filename=-", given={
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": volume},
        "spec": {**storage, "capacity": {"storage": "1Gi"}, "csi": {"driver": "x.example", "volumeHandle": volume}}})
    control.kubectl("create", "namespace", "shop")
    control.kubectl("create", "--filename=-", given={
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db", "namespace": "shop"},
        "spec": {"selector": {"matchLabels": labels}, "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
                 "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "db", "image": "db"}]}},
                 "volumeClaimTemplates": [{"metadata": {"name": "data"},
                                           "spec": {**storage, "resources": {"requests": {"storage": "1Gi"}}}}]}})

    def bound():
        return [claim["metadata"]["uid"] for claim in control.objects("pvc", "--namespace=shop")
                if claim["status"].get("phase") == "Bound" and claim["metadata"].get("ownerReferences")]

    wait_until(bound, "the bound claim", 120)
    return bound()[0]


def test_a_redeployed_namespace_keeps_its_volume(control):
    manager = start_controllers(control, "controllers")
    start_scheduler(control)
    deploy_database(control, "first")
    control.kubectl("create", "configmap", "lost", "--namespace=shop")
    moment = next_second()
    control.kubectl("delete", "namespace", "shop", "--wait=false")
    wait_until(lambda: is_gone(control), "the end of the namespace", 120)
    uid = deploy_database(control, "second")
    manager.stop()
    done = json.loads(martlet("undo", "/registry/", "--namespace=shop", f"--to={moment}", "--yes", "--format=json",
                              status=1).stdout)
    assert {(item["object"]["kind"], item["reason"]) for item in done["left_alone"]
            if item["object"]["kind"] != "Event"} == {
        ("Namespace", "finalizers"), ("PersistentVolumeClaim", "finalizers"), ("StatefulSet", "owner"),
        ("Pod", "dependent"), ("ControllerRevision", "dependent")}
    start_controllers(control, "restarted")
    # More than one of the volume controller's resync periods.
    time.sleep(20)
    [claim] = control.objects("pvc", "--namespace=shop")
    assert (claim["metadata"]["uid"], claim["metadata"].get("deletionTimestamp")) == (uid, None)
    volume = control.ask("GET", "/api/v1/persistentvolumes/second")
    assert (volume["status"]["phase"], volume["spec"]["claimRef"]["uid"]) == ("Bound", uid)
    control.kubectl("get", "configmap", "lost", "--namespace=shop")
