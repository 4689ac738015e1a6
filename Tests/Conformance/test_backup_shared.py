"""test_backup_shared.py: scheduled backups that several members write to one directory.

Belongs here: `--martlet-backup-from=member`. Never here: the schedule and the files (test_restore.py).
"""

import pytest

from cluster import Cluster, wait_until

pytestmark = [pytest.mark.martlet, pytest.mark.cluster]


def sharing(folder, interval="1s"):
    return Cluster(3, flags=(f"--martlet-backup-dir={folder}", "--martlet-backup-from=member",
                             f"--martlet-backup-interval={interval}", "--martlet-backup-keep=3"))


def revisions(folder):
    return {int(path.name.split("-")[3]) for path in folder.glob("martlet-*.db")}


def test_a_stale_member_without_a_quorum_replaces_no_backup(tmp_path):
    with sharing(tmp_path) as cluster:
        stale, *others = cluster.members
        stale.stop()
        cluster.wait_agreed(others)
        revision = cluster.client(others[0]).put(b"/a").header.revision
        wait_until(lambda: revisions(tmp_path) == {revision}, "the backups of the write")
        for member in others:
            member.kill()
        stale.start(wait=False)
        wait_until(lambda: "no quorum yet" in stale.log(), "five seconds without a quorum")
        assert revisions(tmp_path) == {revision}


def test_the_survivor_of_a_quorum_loss_backs_up_its_last_writes(tmp_path):
    with sharing(tmp_path, interval="8s") as cluster:
        survivor, *others = cluster.members
        wait_until(lambda: revisions(tmp_path), "the first backup")
        revision = cluster.client(survivor).put(b"/a").header.revision
        for member in others:
            member.kill()
        wait_until(lambda: revision in revisions(tmp_path), "the backup of the write")


def test_members_that_back_up_in_the_same_second_report_no_failure(tmp_path):
    with sharing(tmp_path) as cluster:
        wait_until(lambda: sum(member.log().count("made a backup") for member in cluster.members) >= 5, "five backups")
        assert not any("backup failed" in member.log() for member in cluster.members)
