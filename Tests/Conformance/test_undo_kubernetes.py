"""test_undo_kubernetes.py: a namespace that a real control plane has deleted is brought back.

Belongs here: what Undo.md promises for Kubernetes. It needs Kubernetes' binaries in KUBE_BIN, so it is no part of the
gate. Never here: plans and sources (test_undo.py).
"""

from __future__ import annotations

import os
import re
import sys
import time
from pathlib import Path

import pytest

from archives import next_second, wait_archived
from cluster import wait_until
from migration import martlet
from server import REPOSITORY, binary

sys.path.append(str(REPOSITORY / "Deploy/demo"))
from control import Control, find_tools  # noqa: E402
from processes import NotSeen  # noqa: E402

pytestmark = [pytest.mark.martlet, pytest.mark.slow]

KINDS = "deployments,replicasets,pods,secrets,configmaps,serviceaccounts,services,shops"
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": "shops.x.example"},
    "spec": {"group": "x.example", "scope": "Namespaced", "names": {"kind": "Shop", "plural": "shops"},
             "versions": [{"name": "v1", "served": True, "storage": True,
                           "schema": {"openAPIV3Schema": {"type": "object"}}}]}}


@pytest.fixture
def control(tmp_path, monkeypatch):
    assert os.environ.get("KUBE_BIN"), "KUBE_BIN has to name a directory with Kubernetes' binaries"
    plane = Control(tmp_path, find_tools(Path(os.environ["KUBE_BIN"])) | {"martlet": str(binary())}, 1)
    plane.processes.environment.update(ETCD_MARTLET_BACKUP_DIR=str(tmp_path / "backups"),
                                       ETCD_MARTLET_BACKUP_CONTINUOUS="true")
    usual = plane.plane.api_server
    # The default is five minutes.
    monkeypatch.setattr(plane.plane, "api_server", lambda number: [*usual(number), "--etcd-compaction-interval=5s"])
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
    except NotSeen as error:
        return "NotFound" in str(error)
    return False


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
    wait_until(lambda: "/archive/" in martlet(*undo, "--dry-run").stdout, "a compaction", 60)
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
