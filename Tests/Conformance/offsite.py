"""offsite.py: a bucket that the hosts of a site can reach, and encrypted backups to it.

Belongs here: setting them up as the manual says. Never here: tests.
"""

from __future__ import annotations

from typing import Any

from managed_hosts import Done, ManagedHost, Site
from s3 import Bucket

PLACE = "s3://backups/prod"


def bucket_for(site: Site) -> Bucket:
    return Bucket("key-id", "bucket-secret", host=f"198.18.{site.network.number}.254")


def access(bucket: Bucket) -> dict[str, str]:
    return {"AWS_ACCESS_KEY_ID": bucket.key, "AWS_SECRET_ACCESS_KEY": bucket.secret, "AWS_ENDPOINT_URL": bucket.url}


def back_up(host: ManagedHost, bucket: Bucket, *settings: str) -> str:
    """Turns encrypted backups to the bucket on, and returns the recovery key."""
    key = host.run("backup", "encrypt").stdout.strip()
    host.run("config", "set", f"backup-s3={PLACE}", *(settings or ["backup-continuous=true", "backup-rpo=1s"]),
             "--send-credentials", "--yes", variables=access(bucket))
    return key


def restore(host: ManagedHost, bucket: Bucket, key: str, *flags: str, **more: Any) -> Done:
    return host.run("cluster", "restore", f"--from={PLACE}", *host.own, *flags,
                    variables=access(bucket) | {"MARTLET_RECOVERY_KEY": key}, **more)
