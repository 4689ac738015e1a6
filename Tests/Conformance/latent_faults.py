"""latent_faults.py: changes to a host that leave its member running, but may keep a member from restarting.

Belongs here: applying them. Never here: predicting their effect, which only a real restart shows.
Each takes the host to change and one of its peers, and can be combined with any other.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path

from hosts import Host
from launch.certs import Authority
from migration import martlet
from resource_limits import fill

Fault = Callable[[Host, Host], object]


def foreign_ca(host: Host) -> Authority:
    return Authority(Path(tempfile.mkdtemp(dir=host.folder)))


def foreign_certificate(host: Host, _: Host) -> None:
    pair = foreign_ca(host).issue(host.name, [host.address, f"{host.name}.test"])
    shutil.copy(pair.key, host.etc / "member.key")
    shutil.copy(pair.cert, host.etc / "member.pem")


def install(host: Host, owner: Host, stem: str = "member") -> None:
    for suffix in "key", "pem":
        shutil.copy(host.folder.parent / "out" / owner.name / f"member.{suffix}", host.etc / f"{stem}.{suffix}")


def renew(host: Host, _: Host) -> None:
    martlet("cert", "renew", host.name, "--dir", host.folder.parent / "out")
    install(host, host)


def configure_peer_certificate(host: Host, owner: Host) -> None:
    install(host, owner, "next")
    host.set("ETCD_PEER_CERT_FILE", "next.pem")
    host.set("ETCD_PEER_KEY_FILE", "next.key")


def append(path: Path, text: str) -> None:
    path.write_text(path.read_text() + text)


def edit_names(host: Host, old: str, new: str) -> None:
    host.names.write_text(host.names.read_text().replace(old, new))


def fill_disk(host: Host, leaving: int) -> None:
    # `fill` would give space back on a disk that is fuller already.
    if shutil.disk_usage(host.disk).free > leaving:
        fill(host.disk, leaving)


def delete_wal(host: Host, _: Host) -> None:
    for segment in host.store.glob("log/*.wal"):
        segment.unlink()


NEW = "tcp flags syn tcp dport 2380"

LATENT: dict[str, Fault] = {
    "firewall drops new connections": lambda host, _: host.filter(f"{NEW} drop"),
    "firewall rejects one peer": lambda host, peer: host.filter(f"ip saddr {peer.address} {NEW} reject"),
    "firewall drops outgoing": lambda host, peer: host.filter(f"ip daddr {peer.address} {NEW} drop", "output"),
    "name is gone": lambda host, peer: edit_names(host, f"{peer.name}.test", "gone.test"),
    "name leads elsewhere": lambda host, peer: edit_names(host, f"{peer.address} ", f"{host.address} "),
    "CA is replaced": lambda host, _: shutil.copy(foreign_ca(host).cert, host.etc / "ca.pem"),
    "certificate of another CA": foreign_certificate,
    "certificate of a peer": install,
    "certificate is truncated": lambda host, _: os.truncate(host.etc / "member.pem", 100),
    "next certificate is a peer's": configure_peer_certificate,
    "key is unreadable": lambda host, _: (host.etc / "member.key").chmod(0),
    "database is read-only": lambda host, _: (host.store / "db").chmod(0o400),
    "store is read-only": lambda host, _: host.store.chmod(0o500),
    "WAL is read-only": lambda host, _: (host.store / "log").chmod(0o500),
    "staging folder is locked": lambda host, _: (host.store / "incoming").mkdir(0),
    "invalid setting": lambda host, _: host.set("ETCD_QUOTA_BACKEND_BYTES", "lots"),
    "other data directory": lambda host, _: host.set("ETCD_DATA_DIR", host.folder / "empty"),
    "other peer port": lambda host, _: host.set("ETCD_LISTEN_PEER_URLS", f"https://{host.address}:2390"),
    "foreign address": lambda host, peer: host.set("ETCD_LISTEN_METRICS_URLS", f"http://{peer.address}:2381"),
    "port is used twice": lambda host, _: host.set("ETCD_LISTEN_METRICS_URLS", "http://0.0.0.0:2380"),
    "log in a missing folder": lambda host, _: host.set("ETCD_LOG_OUTPUTS", host.folder / "missing/log"),
    "disk is full": lambda host, _: fill_disk(host, 0),
    "identity is deleted": lambda host, _: (host.store / "identity").unlink(missing_ok=True),
    "WAL is deleted": delete_wal,
}

HARMLESS: dict[str, Fault] = {
    "firewall on another port": lambda host, _: host.filter("tcp dport 22 drop"),
    "another name": lambda host, peer: append(host.names, f"{peer.address} alias.test\n"),
    "renewed certificate": renew,
    "second CA": lambda host, _: append(host.etc / "ca.pem", foreign_ca(host).cert.read_text()),
    "certificate under another path": lambda host, _: configure_peer_certificate(host, host),
    "key is read-only": lambda host, _: (host.etc / "member.key").chmod(0o400),
    "valid setting": lambda host, _: host.set("ETCD_QUOTA_BACKEND_BYTES", 4 << 30),
    "all addresses": lambda host, _: host.set("ETCD_LISTEN_PEER_URLS", "https://0.0.0.0:2380"),
    "other metrics port": lambda host, _: host.set("ETCD_LISTEN_METRICS_URLS", f"http://{host.address}:2391"),
    "foreign file": lambda host, _: subprocess.run(["install", "-m0", "/dev/null", host.store / "notes"], check=True),
    "disk is fuller": lambda host, _: fill_disk(host, 60 << 20),
}
