"""bucket.py: how long commands take to read a day's archive from a bucket, and what archiving costs an idle leader.

Belongs here: both experiments. Never here: the bucket, which responds in 20 ms over TLS (bucket_server.py).

The archive has one base and 11,000 log files, as many as the default RPO makes in a day. A real member writes them
with an RPO of 1 s, while its clocks move a second ahead after each put of 2 kB. That member is the last of the
servers, and none of this is timed. The restored store must have the last value of each of the 1,000 keys. They are then
deleted there, and `undo` must bring them back. Releases up to 0.10.0 are too slow for scale 1.

The idle leader is a single member with the default RPO that gets one small put a second. One archives to the bucket,
and another to a directory at the same time. The figure is the CPU time of the whole process over 28 s, which is four
uploads. etcd has no archive, and is skipped.
"""

import base64
import http.client
import json
import os
import random
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from conditions.bucket_server import NAME, Bucket
from kubebench import PEER
from launch.flags import member_flags
from launch.ports import HOST, free_port
from launch.processes import Failure, Process, wait_until

ROWS = {
    "bucket_restore_s": ("a day's archive in a bucket, restore", "s"),
    "bucket_verify_s": ("a day's archive in a bucket, `backup verify`", "s"),
    "bucket_undo_s": ("a day's archive in a bucket, `undo` of 1,000 keys", "s"),
    "idle_bucket_cpu": ("nearly idle leader that archives to a bucket, CPU", "% of a core"),
    "idle_directory_cpu": ("nearly idle leader that archives to a directory, CPU", "% of a core"),
}
FILES, KEYS, IDLE_SECONDS = 11_000, 1000, 28
PLACE = f"s3://{NAME}"
CONTINUOUS = "--martlet-backup-continuous"


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


ALL_KEYS = {"key": encoded(b"/"), "range_end": encoded(b"0")}


class Member:
    """A single member with a new data directory. The stack ends it, and removes its files."""

    def __init__(self, stack: ExitStack, binary: Path, work: Path, variables: dict[str, str]) -> None:
        self.stack, self.binary = stack, binary
        self.home = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=work)))
        self.environment = variables | {"PATH": os.environ["PATH"], "TMPDIR": str(self.home)}
        port = free_port(count=2)
        self.url, peer = f"http://{HOST}:{port}", f"http://{HOST}:{port + 1}"
        self.flags = member_flags("m", self.home / "data", self.url, peer, cluster=f"m={peer}")
        self.connection = http.client.HTTPConnection(HOST, port, timeout=60)
        stack.callback(self.connection.close)

    def start(self, *flags: str) -> None:
        command = [self.binary, *self.flags, *flags]
        self.process = Process(command, self.home / "member.log", environment=self.environment).start()
        self.stack.callback(self.process.kill)

        def is_ready() -> bool:
            self.connection.close()
            self.contents()
            return CONTINUOUS not in flags or self.process.says("archived a base")
        wait_until(is_ready, "the member's start", alive=[self.process], ignoring=(OSError, Failure))

    def call(self, method: str, **fields: object) -> Any:
        self.connection.request("POST", f"/v3/kv/{method}", json.dumps(fields).encode())
        response = self.connection.getresponse()
        if response.status != 200:
            raise Failure(f"{method}: {response.read()!r}")
        return json.load(response)

    def contents(self) -> dict[str, str]:
        return {item["key"]: item["value"] for item in self.call("range", **ALL_KEYS).get("kvs", [])}

    def time_command(self, *arguments: str) -> float:
        began = time.monotonic()
        done = subprocess.run([self.binary, *arguments], env=self.environment, cwd=self.home, capture_output=True)
        if done.returncode:
            raise Failure(f"{' '.join(arguments)}: {done.stderr.decode()}")
        return time.monotonic() - began


def count_log_files(place: Path) -> int:
    return sum(name.endswith(".log") for folder in place.glob("archive/*/log") for name in os.listdir(folder))


def write_archive(binary: Path, files: int, work: Path) -> tuple[dict[str, bytes], dict[str, str], int]:
    """Returns the archive's files by path, and the keys and the revision at its end."""
    libraries = [work / "bucket_nowait.so", work / "cleanup_clock.so"]
    for library in libraries:
        source = Path(__file__).with_name(f"{library.stem}.c")
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", library, source], check=True)
    place, rng, written, seconds = work / "place", random.Random(1), {}, 0
    with ExitStack() as stack, open(work / "shift", "wb", buffering=0) as shift:
        shift.write(bytes(8))
        variables = {"LD_PRELOAD": ":".join(map(str, libraries)), "CLOCK_SHIFT_FILE": str(work / "shift")}
        member = Member(stack, binary, work, variables)
        member.start(CONTINUOUS, f"--martlet-backup-dir={place}", "--martlet-backup-rpo=1s",
                     "--martlet-backup-interval=30d")
        while (missing := files - count_log_files(place)) > 0:
            if seconds > 86_000:
                raise Failure(f"a day has passed for the member, and {missing} log files are missing")
            for _ in range(missing):
                key = encoded(b"/pods/%d" % (seconds % KEYS))
                written[key] = encoded(rng.randbytes(2000))
                revision = int(member.call("put", key=key, value=written[key])["header"]["revision"])
                if seconds % 300 == 0:
                    member.call("compaction", revision=revision)
                seconds += 1
                os.pwrite(shift.fileno(), struct.pack("q", seconds), 0)
                time.sleep(0.001)
        member.process.stop()
    objects = {str(path.relative_to(place)): path.read_bytes() for path in place.glob("archive/**/*") if path.is_file()}
    if sum(name.endswith(".base") for name in objects) != 1:
        raise Failure("the archive has a second base, so a restore would skip log files")
    return objects, written, revision


def read_archive(member: Member, written: dict[str, str], revision: int) -> dict[str, float]:
    identity = [flag for flag in member.flags if flag.startswith(("--name", "--data-dir", "--initial"))]
    restore = member.time_command("snapshot", "restore", f"--from={PLACE}", *identity)
    verify = member.time_command("backup", "verify", PLACE)
    member.start()
    if member.contents() != written:
        raise Failure("the keys differ after the restore")
    member.call("deleterange", **ALL_KEYS)
    undo = member.time_command("undo", "/", f"--from={PLACE}", f"--to={revision}", "--yes", f"--endpoints={member.url}")
    member.connection.close()
    if member.contents() != written:
        raise Failure("the keys differ after the undo")
    return {"bucket_restore_s": restore, "bucket_verify_s": verify, "bucket_undo_s": undo}


def idle(stack: ExitStack, binary: Path, work: Path) -> dict[str, float]:
    local = Member(stack, binary, work, {})
    bucket = stack.enter_context(Bucket(local.home / "tls", {}))
    remote = Member(stack, binary, work, bucket.variables)
    local.start(CONTINUOUS, f"--martlet-backup-dir={local.home / 'place'}")
    remote.start(CONTINUOUS, f"--martlet-backup-s3={PLACE}")
    members = {"idle_bucket_cpu": remote, "idle_directory_cpu": local}

    def write(seconds: int) -> None:
        for second in range(seconds):
            for member in members.values():
                member.call("put", key=encoded(b"/lease"), value=encoded(b"%d" % second))
            time.sleep(1)
    write(3)
    began, before = time.monotonic(), {row: member.process.cpu() for row, member in members.items()}
    write(IDLE_SECONDS)
    elapsed = time.monotonic() - began
    uploads = min(count_log_files(local.home / "place"), sum(key.endswith(".log") for key in bucket.keys))
    if uploads < 4 or any(member.process.says("failed to write the archive") for member in members.values()):
        raise Failure("an idle leader did not keep its archive up to date")
    return {row: 100 * (member.process.cpu() - before[row]) / elapsed for row, member in members.items()}


def measure(servers: dict[str, Path], repeats: int, scale: float, work: Path) -> Iterator[tuple[str, dict[str, float]]]:
    builds, work = {name: path.resolve() for name, path in servers.items() if name != PEER}, work.resolve()
    if not builds:
        return
    objects, written, revision = write_archive([*builds.values()][-1], max(10, round(FILES * scale)), work)
    with Bucket(work / "tls", objects) as bucket:
        for name in [*builds] * repeats:
            with ExitStack() as stack:
                figures = read_archive(Member(stack, builds[name], work, bucket.variables), written, revision)
            with ExitStack() as stack:
                figures |= idle(stack, builds[name], work)
            yield name, figures
