"""test_helm.py: installations, upgrades and rollbacks of the chart, by helm on a real API server, with running members.

These need the programs of Kubernetes: `make helm KUBE_BIN=DIR`. Belongs here: that a release is
bootstrapped exactly once and keeps its size. Never here: the plain manifests (Tests/Kubernetes/plain.py).
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster import wait_until
from helmset import HelmSet
from scaling import tell
from targets import needs

pytestmark = [
    pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns, pytest.mark.target("helm"), needs("KUBE_BIN")]
SECONDS = 240.0
# Helm 4 applies on the server by default. Helm 3 computes patches on the client, as Helm 4 does with this flag.
APPLY_MODES = ["--server-side=true", "--server-side=false"]


@pytest.fixture(scope="module")
def kubernetes() -> Iterator[HelmSet]:
    with HelmSet(Path(os.environ["KUBE_BIN"])) as played:
        yield played


@pytest.fixture
def release(kubernetes: HelmSet) -> Iterator[HelmSet]:
    """Leaves neither the release nor its data behind."""
    yield kubernetes
    tell(kubernetes)
    print(*(job.log() for job in list(kubernetes.jobs.values())))
    kubernetes.api.kubectl("scale", "statefulset", "martlet", "--replicas=0")
    wait_until(lambda: not kubernetes.api.objects("pods", "--selector=app.kubernetes.io/name=martlet"),
               "the members are gone", SECONDS)
    kubernetes.helm("uninstall", "martlet")
    wait_until(lambda: not kubernetes.api.objects("pods") and not kubernetes.pods, "all pods are gone", SECONDS)
    lose_volumes(kubernetes)
    broken, kubernetes.broken[:] = list(kubernetes.broken), []
    kubernetes.clusters.clear()
    assert broken == []


def lose_volumes(release: HelmSet) -> None:
    for volume in release.folder.glob("data-*"):
        shutil.rmtree(volume)


def replicas(release: HelmSet) -> int:
    return release.api.objects("statefulsets")[0]["spec"]["replicas"]


def jobs(release: HelmSet) -> list[str]:
    return [job["metadata"]["uid"] for job in release.api.objects("jobs")]


def wait_for_job(release: HelmSet) -> None:
    wait_until(lambda: [job["status"].get("succeeded") for job in release.api.objects("jobs")] == [1],
               "the only job has succeeded", SECONDS)


def wait_serving(release: HelmSet, count: int) -> None:
    wait_until(lambda: len(release.serving()) == count, f"{count} members serve", SECONDS)


@pytest.mark.parametrize("mode", APPLY_MODES)
def test_upgrades_and_rollbacks_keep_the_size_and_never_bootstrap_again(release: HelmSet, mode: str):
    release.chart("install", mode, "--wait")
    wait_for_job(release)
    wait_serving(release, 3)
    assert len({pod.place.node for pod in release.serving()}) == 3
    wait_until(lambda: release.api.objects("poddisruptionbudgets")[0]["status"]["desiredHealthy"] == 2,
               "the budget counts the members", SECONDS)
    job = jobs(release)

    release.scale(5)
    wait_serving(release, 5)
    release.chart("upgrade", mode, "--set=settings.ETCD_LOG_LEVEL=warn")
    assert "ETCD_LOG_LEVEL" in str(release.api.objects("statefulsets")[0]["spec"])
    assert (replicas(release), jobs(release)) == (5, job)
    release.helm("rollback", "martlet", "1", mode)
    assert "ETCD_LOG_LEVEL" not in str(release.api.objects("statefulsets")[0]["spec"])
    assert (replicas(release), jobs(release)) == (5, job)

    # Every volume is lost, and somebody has cleaned up the finished job.
    release.scale(0)
    wait_until(lambda: not release.pods, "all members have stopped", SECONDS)
    lose_volumes(release)
    release.api.kubectl("delete", "job", "martlet-found")
    release.scale(3)
    release.chart("upgrade", mode)
    assert jobs(release) == []
    release.helm("rollback", "martlet", "1", mode)
    wait_for_job(release)
    assert [job.log().splitlines()[-1] for job in release.jobs.values()] == [
        "No bootstrap is pending for this release."]
    assert release.serving() == []


def test_scaling_up_restores_the_cluster_after_a_forced_upgrade(release: HelmSet):
    release.chart("install", "--server-side=false", "--wait")
    wait_for_job(release)
    wait_serving(release, 3)
    clusters = set(release.clusters)
    assert "--force" in release.helm("get", "notes", "martlet")
    with pytest.raises(AssertionError, match="failed to replace object: Job"):
        release.chart("upgrade", "--server-side=false", "--force-replace")
    assert replicas(release) == 1
    wait_until(lambda: len(release.pods) == 1, "two members have left", SECONDS)
    wait_serving(release, 1)
    release.scale(3)
    wait_serving(release, 3)
    assert set(release.clusters) == clusters


@pytest.mark.parametrize(("mistake", "pods"), [
    ("image=registry.example/missing:1", 1), ("settings.ETCD_AUTO_COMPACTION_MODE=sometimes", 3)])
def test_an_upgrade_that_corrects_a_failed_installation_bootstraps(release: HelmSet, mistake: str, pods: int):
    release.chart("install", f"--set={mistake}")
    wait_until(lambda: len(release.api.objects("pods")) == pods + 1, "the members and the job have pods", SECONDS)
    release.chart("upgrade")
    wait_for_job(release)
    wait_serving(release, 3)


def test_an_installation_that_the_api_server_rejected_is_corrected_too(release: HelmSet):
    with pytest.raises(AssertionError, match="quantities must match"):
        release.chart("install", "--set=storage.size=much")
    release.chart("upgrade")
    wait_for_job(release)
    wait_serving(release, 3)


def test_an_installation_without_a_bootstrap_gets_none_later(release: HelmSet):
    """Its CA, which the chart makes, stays too. No kubelet can pull this image."""
    def trusted() -> str:
        return release.api.kubectl("get", "secret", "martlet-client-tls", "--output=jsonpath={.data.ca\\.crt}")

    release.api.kubectl("delete", "secret", "martlet-tls")
    own = "--set=image=registry.example/missing:1,tls.secret="
    release.chart("install", own, "--set=found=false")
    authority = trusted()
    release.chart("upgrade", own)
    assert (replicas(release), jobs(release), trusted()) == (3, [], authority)
    release.chart("upgrade", "--set=image=registry.example/missing:1")
    release.api.kubectl("create", "secret", "generic", "martlet-tls", f"--from-file={release.folder / 'tls'}")
