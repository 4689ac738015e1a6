"""chart.py: the steps that install, scale, upgrade, back up and restore the chart.

Belongs here: those steps, and what must hold after each. Never here: time limits (timing.py), commands (release.py).
"""

import hashlib
import json
import socket
import subprocess
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

from group import ReleaseGroup, Steps
from release import AGAIN, CHART, NEW, OLD, SMALL, CommandFailed, Release, add_volume, create, is_ready, run, wait
from writer import Client, encode

# As node.sh starts MinIO.
S3 = f"http://{socket.gethostbyname('node')}:9000"
USER, PASSWORD = "martlet", "only-for-tests"
ARCHIVE = "s3://backups/martlet"
BACKUP = f"backup.s3={ARCHIVE},backup.secret=s3"
ENCRYPTION = "backup.keySecret=backup-key"


def refused(action: Callable[[], object], reason: str) -> None:
    try:
        action()
    except CommandFailed as error:
        assert reason in str(error), error
    else:
        raise AssertionError(f"not refused: {reason}")


def create_bucket(release: Release, name: str) -> None:
    """Also creates the Secret `s3`."""
    wait(lambda: run("curl", "-fsS", "-X", "PUT", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{USER}:{PASSWORD}",
                     "-H", f"x-amz-content-sha256: {hashlib.sha256().hexdigest()}", f"{S3}/{name}") == "",
         "the bucket is created")
    release.kubectl("create", "secret", "generic", "s3", f"--from-literal=AWS_ENDPOINT_URL={S3}",
                    f"--from-literal=AWS_ACCESS_KEY_ID={USER}", f"--from-literal=AWS_SECRET_ACCESS_KEY={PASSWORD}")


def stored_objects(folder: str) -> set[Path]:
    """MinIO keeps one such file for each object in the archive's bucket."""
    return set(Path("/var/lib/minio", ARCHIVE.removeprefix("s3://"), folder).rglob("xl.meta"))


def quiet_second() -> str:
    """Returns a time that is clearly later than all changes so far, and earlier than the next."""
    time.sleep(2)
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    time.sleep(2)
    return now


class Chart(ReleaseGroup):
    """The life of one cluster, while a client writes."""

    def steps(self) -> Steps:
        return (
            self.install, self.upgrade_and_roll_back, self.scale_up_and_down, self.lose_a_pod, self.lose_a_volume,
            self.back_up_to_s3, self.restore_to_a_time, self.lose_the_restored_volume,
            self.upgrade_and_roll_back_after_the_restore, self.encrypt_the_backups, self.undo_from_a_pod,
            self.restore_under_another_name, self.lose_all_volumes,
        )

    def install(self) -> None:
        refused(lambda: self.release.kubectl("run", "unconfined", f"--image={OLD}"), "violates PodSecurity")
        create_bucket(self.release, "backups")
        self.release.install(OLD, BACKUP)
        self.writer.connect()
        self.writer.check(3)

    def scale_up_and_down(self) -> None:
        for size in 5, 3:
            self.release.kubectl("scale", "statefulset", "martlet", f"--replicas={size}")
            self.writer.check(size)

    def upgrade_and_roll_back(self) -> None:
        self.release.upgrade(f"image={NEW}")
        self.check_image(NEW)
        self.release.helm("rollback", "martlet", "1")
        self.check_image(OLD)
        self.release.upgrade(f"image={NEW}")
        self.check_image(NEW)

    def lose_a_pod(self) -> None:
        before = self.release.members()
        self.release.exec("martlet", "status", "--can-stop", "martlet-1", "--wait=1m")
        self.release.delete_pod("martlet-1")
        self.writer.check(3)
        assert self.release.members() == before

    def lose_a_volume(self) -> None:
        before = self.release.members()["martlet-0"]["ID"]
        self.release.delete_pod("martlet-0", with_volume=True)
        self.writer.check(3)
        assert self.release.members()["martlet-0"]["ID"] != before, "the member kept its data"

    def back_up_to_s3(self) -> None:
        for command in ("check",), ("now",), ("verify", ARCHIVE):
            self.release.exec("martlet", "backup", *command)
        listed = json.loads(self.release.exec("martlet", "backup", "list", ARCHIVE, "--format=json"))
        assert listed["default_restore"], listed

    def _uninstall_after_a_point(self) -> tuple[str, ...]:
        """Returns the values that restore a time before the last writes."""
        writer = self.writer
        writer.pause()
        point, kept = quiet_second(), writer.acknowledged.copy()
        writer.resume()
        writer.check(3)
        writer.pause()
        writer.discarded |= writer.acknowledged - kept
        writer.acknowledged = kept
        self.release.helm("uninstall", self.release.name)
        return BACKUP, f"restore.from={ARCHIVE}", f"restore.to={point}"

    def restore_to_a_time(self) -> None:
        release, writer = self.release, self.writer
        restore = self._uninstall_after_a_point()
        refused(lambda: release.install(NEW, *restore), "may hold an earlier cluster")
        release.delete_data()
        release.install(NEW, *restore)
        writer.connect()
        writer.check(3)

    def lose_the_restored_volume(self) -> None:
        self.lose_a_volume()

    def upgrade_and_roll_back_after_the_restore(self) -> None:
        assert "Nothing was restored" in self.release.upgrade(f"image={AGAIN}")
        self.check_image(AGAIN)
        self.release.helm("rollback", "martlet", "1")
        self.check_image(NEW)

    def encrypt_the_backups(self) -> None:
        release = self.release
        release.kubectl("create", "secret", "generic", "backup-key", "--from-file=backup.key=/dev/stdin",
                        stdin=release.exec("martlet", "backup", "keygen"))
        release.upgrade(ENCRYPTION)
        self.writer.check(3)
        plain, encrypted = stored_objects("archive"), stored_objects("encrypted")
        wait(lambda: len(stored_objects("encrypted") - encrypted) >= 2, "the encrypted archive grows")
        assert plain and stored_objects("archive") <= plain, "a member still writes to the plain archive"
        self.back_up_to_s3()

    def undo_from_a_pod(self) -> None:
        client, keys = self.writer.client, {f"/app/{number}": f"value {number}" for number in range(20)}
        for key, value in keys.items():
            client.call("put", key=encode(key), value=encode(value))
        point = quiet_second()
        deleted = client.call("deleterange", key=encode("/app/"), range_end=encode("/app0"))
        assert int(deleted["deleted"]) == len(keys)
        # Now only the archive has the keys.
        client.call("compaction", revision=deleted["header"]["revision"])
        self.release.exec("martlet", "undo", "/app/", "--to", point, "--yes")
        assert client.read("/app/")[1] == keys
        self.writer.check(3)

    def restore_under_another_name(self) -> None:
        """This restore reads the encrypted archive, and the old volumes stay."""
        release = self.release
        restore = self._uninstall_after_a_point()
        release.name = "restored"
        release.install(NEW, *restore, ENCRYPTION)
        self.writer.connect()
        self.writer.check(3)
        release.exec("martlet", "backup", "check")
        assert release.get("pvc/data-martlet-0")["status"]["phase"] == "Bound"

    def lose_all_volumes(self) -> None:
        """Neither the pods, nor an upgrade, nor a rollback may restore again or bootstrap."""
        release = self.release
        self.writer.pause()
        release.stop()
        release.kubectl("delete", "pvc", "--all")
        release.upgrade(f"image={NEW}")
        release.helm("rollback", release.name, "1")
        release.kubectl("scale", "statefulset", release.name, "--replicas=3")
        wait(lambda: [pod["status"]["phase"] for pod in release.pods().values()] == ["Running"] * 3, "the pods run")
        # Longer than DNS caches an address.
        time.sleep(40)
        assert not any(is_ready(pod) for pod in release.pods().values())


class Restores(ReleaseGroup):
    """Installations from other sources, and one that fails."""

    def steps(self) -> Steps:
        return self.fail_to_restore, self.import_from_a_claim

    def fail_to_restore(self) -> None:
        release = self.release
        create_bucket(release, "empty")
        refused(lambda: release.install(NEW, "restore.from=s3://empty/nothing", "restore.secret=s3"), "pre-install")
        for retry in (
            lambda: release.upgrade(f"restore.from={ARCHIVE}"),
            lambda: release.helm("upgrade", "martlet", CHART, "--set", f"image={NEW},{SMALL}"),
        ):
            refused(retry, "a restore failed")
        release.kubectl("delete", "job", "martlet-restore")
        refused(retry, "a restore failed")
        release.helm("uninstall", "martlet")
        release.delete_data()

    def import_from_a_claim(self) -> None:
        release, volume = self.release, add_volume("source")
        write_etcd_data(volume)
        create(f"namespaces/{release.namespace}/persistentvolumeclaims", "etcd", accessModes=["ReadWriteOnce"],
               storageClassName="source", resources={"requests": {"storage": "1Gi"}})
        for values, value in ("restore.from=data,restore.import=true", "newer"), ("restore.from=snapshot.db", "older"):
            release.install(NEW, "members=1", "restore.claim=etcd", values)
            release.settle(1)
            found = Client(release).read("/etcd", release.pods()["martlet-0"]["status"]["podIP"])[1]
            assert found == {"/etcd": value}, found
            release.stop()
            release.helm("uninstall", "martlet")
            release.delete_data()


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
