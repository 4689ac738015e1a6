"""s3_backups.py: a server that copies its backups to a bucket of s3.py.

Belongs here: what several test files share. Never here: tests (test_backup_s3.py).
"""

from __future__ import annotations

from pathlib import Path

from s3 import Bucket
from server import Server

KEY, SECRET = "AKIDEXAMPLE", "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"


def variables_for(bucket: Bucket) -> dict[str, str]:
    return {"AWS_ENDPOINT_URL_S3": bucket.url, "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET,
            "AWS_REGION": "eu-central-1"}


def flags_for(folder: Path, interval: str) -> tuple[str, ...]:
    return (f"--martlet-backup-dir={folder}", f"--martlet-backup-interval={interval}",
            "--martlet-backup-bytes-per-second=0", "--martlet-backup-s3=s3://backups/etcd main/a+b")


def server_for(bucket: Bucket, folder: Path, interval: str = "1h", **variables: str) -> Server:
    return Server(flags_for(folder, interval), environment=variables_for(bucket) | variables, start=False)


def copies(bucket: Bucket) -> dict[str, bytes]:
    """By the name of their file."""
    prefix = "backups/etcd%20main/a%2Bb/"
    assert all(name.startswith(prefix) for name in bucket.objects)
    return {name.removeprefix(prefix): data for name, data in bucket.objects.items()}
