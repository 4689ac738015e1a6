"""procedures.py: the procedures of Documentation/operate/Kubernetes.md, run on the node while a client writes.

Belongs here: the steps, and what must hold after each. Never here: the node (node.sh), commands (release.py).
"""

import hashlib
import socket
import subprocess
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

from release import CHART, NEW, OLD, SMALL, CommandFailed, Release, add_volume, create, is_ready, run, wait
from writer import Client, Writer, encode

# As node.sh starts MinIO.
S3 = f"http://{socket.gethostbyname('node')}:9000"
USER, PASSWORD = "martlet", "only-for-tests"
ARCHIVE = "s3://backups/martlet"
BACKUP = f"backup.s3={ARCHIVE},backup.secret=s3"


def refused(action: Callable[[], object], reason: str) -> None:
    try:
        action()
    except CommandFailed as error:
        assert reason in str(error), error
    else:
        raise AssertionError(f"not refused: {reason}")


class Procedures:
    """Each step starts from the state that the previous one left."""

    def __init__(self) -> None:
        self.release = Release("store")
        for _ in range(16):
            add_volume()
        wait(lambda: run("curl", "-fsS", "-X", "PUT", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{USER}:{PASSWORD}",
                         "-H", f"x-amz-content-sha256: {hashlib.sha256().hexdigest()}", f"{S3}/backups") == "",
             "the bucket is created")
        self.release.kubectl("create", "secret", "generic", "s3", f"--from-literal=AWS_ENDPOINT_URL={S3}",
                             f"--from-literal=AWS_ACCESS_KEY_ID={USER}",
                             f"--from-literal=AWS_SECRET_ACCESS_KEY={PASSWORD}")

    def install(self) -> None:
        refused(lambda: self.release.kubectl("run", "unconfined", f"--image={OLD}"), "violates PodSecurity")
        self.release.install(OLD, BACKUP)
        self.writer = Writer(self.release)
        self.writer.check(3)

    def scale_up_and_down(self) -> None:
        for size in 5, 3:
            self.release.kubectl("scale", "statefulset", "martlet", f"--replicas={size}")
            self.writer.check(size)

    def upgrade_and_roll_back(self) -> None:
        self.release.upgrade(f"image={NEW}")
        self._check_image(NEW)
        self.release.helm("rollback", "martlet", "1")
        self._check_image(OLD)
        self.release.upgrade(f"image={NEW}")
        self._check_image(NEW)

    def lose_a_pod(self) -> None:
        before = self.release.members()
        self.release.delete_pod("martlet-1")
        start = time.monotonic()
        wait(lambda: any(is_ready(pod) for name, pod in self.release.pods().items() if name == "martlet-1"),
             "the new pod is ready")
        print(f"  the recreated pod was ready after {time.monotonic() - start:.1f} s")
        Path("/var/log/recreated-pod.log").write_text(self.release.kubectl(
            "logs", "--prefix", "--tail=60", "-l", "app.kubernetes.io/name=martlet"))
        self.writer.check(3)
        assert self.release.members() == before

    def lose_a_volume(self) -> None:
        before = self.release.members()["martlet-0"]["ID"]
        self.release.delete_pod("martlet-0", with_volume=True)
        self.writer.check(3)
        assert self.release.members()["martlet-0"]["ID"] != before, "the member kept its data"

    def restore_to_a_time(self) -> None:
        release, writer = self.release, self.writer
        # A time means the start of its second, so no write may be near it.
        writer.pause()
        time.sleep(2)
        point, kept = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ"), writer.acknowledged.copy()
        time.sleep(1)
        writer.resume()
        writer.check(3)
        writer.pause()
        writer.acknowledged, writer.discarded = kept, writer.acknowledged - kept
        # The leader archives its last changes when it stops.
        release.uninstall()

        restore = BACKUP, f"restore.from={ARCHIVE}", f"restore.to={point}"
        refused(lambda: release.install(NEW, *restore), "may hold an earlier cluster")
        release.delete_data()
        release.install(NEW, *restore)
        writer.connect()
        writer.check(3)

    def lose_the_restored_volume(self) -> None:
        self.lose_a_volume()

    def upgrade_and_roll_back_after_the_restore(self) -> None:
        assert "Nothing was restored" in self.release.upgrade(f"image={OLD}")
        self._check_image(OLD)
        self.release.helm("rollback", "martlet", "1")
        self._check_image(NEW)

    def undo_from_a_pod(self) -> None:
        client, keys = self.writer.client, {f"/app/{number}": f"value {number}" for number in range(20)}
        for key, value in keys.items():
            point = client.call("put", key=encode(key), value=encode(value))["header"]["revision"]
        deleted = client.call("deleterange", key=encode("/app/"), range_end=encode("/app0"))
        assert int(deleted["deleted"]) == len(keys)
        # Now only the archive has the keys.
        client.call("compaction", revision=deleted["header"]["revision"])
        wait(lambda: self.release.exec("martlet", "undo", "/app/", "--to", point, "--yes") is not None,
             "the archive has the point, and the undo succeeds", 60)
        assert client.read("/app/")[1] == keys
        self.writer.check(3)

    def lose_all_volumes(self) -> None:
        """Neither the pods, nor an upgrade, nor a rollback may restore again or bootstrap."""
        release = self.release
        self.writer.pause()
        release.kubectl("scale", "statefulset", "martlet", "--replicas=0")
        wait(lambda: not release.pods(), "the pods are gone")
        release.kubectl("delete", "pvc", "--all")
        release.upgrade(f"image={NEW}")
        release.helm("rollback", "martlet", "1")
        release.kubectl("scale", "statefulset", "martlet", "--replicas=3")
        wait(lambda: [pod["status"]["phase"] for pod in release.pods().values()] == ["Running"] * 3, "the pods run")
        # Longer than DNS caches an address.
        time.sleep(40)
        for name in release.pods():
            files = release.kubectl("exec", name, "--", "find", "/var/lib/martlet", "-path", "*/member/martlet/db")
            assert not files, f"{name} has a database: {files}"
        assert not any(is_ready(pod) for pod in release.pods().values())
        release.uninstall()
        release.delete_data()

    def fail_to_restore(self) -> None:
        release = self.release
        refused(lambda: release.install(NEW, "restore.from=s3://backups/nothing", "restore.secret=s3"), "pre-install")
        for retry in (
            lambda: release.upgrade(f"restore.from={ARCHIVE}"),
            lambda: release.helm("upgrade", "martlet", CHART, "--set", f"image={NEW},{SMALL}"),
        ):
            refused(retry, "a restore failed")
        release.uninstall()
        release.delete_data()

    def import_from_a_claim(self) -> None:
        release, volume = self.release, add_volume("source")
        write_etcd_data(volume)
        create("PersistentVolumeClaim", "etcd", release.namespace, accessModes=["ReadWriteOnce"],
               storageClassName="source", resources={"requests": {"storage": "1Gi"}})
        for values, value in ("restore.from=data,restore.import=true", "newer"), ("restore.from=snapshot.db", "older"):
            release.install(NEW, "members=1", "restore.claim=etcd", values)
            release.settle(1)
            found = Client(release).read("/etcd", release.pods()["martlet-0"]["status"]["podIP"])[1]
            assert found == {"/etcd": value}, found
            release.uninstall()
            release.delete_data()

    def _check_image(self, image: str) -> None:
        self.writer.check(3)
        assert {pod["spec"]["containers"][0]["image"] for pod in self.release.pods().values()} == {image}


def write_etcd_data(volume: Path) -> None:
    """Leaves a snapshot and a newer data directory of etcd, which only another user can read."""
    url = "http://127.0.0.1:12379"
    etcdctl = "etcdctl", f"--endpoints={url}"
    with subprocess.Popen(["etcd", f"--data-dir={volume}/data", f"--listen-client-urls={url}",
                           f"--advertise-client-urls={url}", "--listen-peer-urls=http://127.0.0.1:12380"],
                          stderr=subprocess.DEVNULL) as etcd:
        try:
            wait(lambda: run(*etcdctl, "put", "/etcd", "older"), "etcd serves")
            run(*etcdctl, "snapshot", "save", f"{volume}/snapshot.db")
            run(*etcdctl, "put", "/etcd", "newer")
        finally:
            etcd.terminate()
    run("chown", "-R", "1001:1001", str(volume))


STEPS = (
    Procedures.install, Procedures.scale_up_and_down, Procedures.upgrade_and_roll_back, Procedures.lose_a_pod,
    Procedures.lose_a_volume, Procedures.restore_to_a_time, Procedures.lose_the_restored_volume,
    Procedures.upgrade_and_roll_back_after_the_restore, Procedures.undo_from_a_pod, Procedures.lose_all_volumes,
    Procedures.fail_to_restore, Procedures.import_from_a_claim,
)


def main() -> None:
    procedures = Procedures()
    for step in STEPS:
        name, start = step.__name__.replace("_", " "), time.monotonic()
        try:
            step(procedures)
        except Exception:
            print(f"FAILED: {name}\n{procedures.release.describe()}")
            raise
        print(f"passed: {name} ({time.monotonic() - start:.0f} s)")
    print(f"All {len(procedures.writer.acknowledged)} acknowledged writes were kept.")


if __name__ == "__main__":
    main()
