"""models.py: the modelled disks, and how to mount a disk image on one.
Belongs here: their numbers, what they need, and building slowdisk.c. Never here: servers or load (maintenance.py).
"""

import argparse
import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

SOURCE = Path(__file__).resolve().with_name("slowdisk.c")
PROGRAM = SOURCE.parents[2] / ".build/slowdisk"
CHOICES = "none, cloud, card, or REQUEST_US,FLUSH_US,MB_PER_S"


class Disk(NamedTuple):
    request_us: int
    flush_us: int
    megabytes_per_second: int

    def __str__(self) -> str:
        return ",".join(map(str, self))


MODELS = {"card": Disk(2000, 4000, 20), "cloud": Disk(330, 1000, 125)}
READ_US = {"card": 1000, "cloud": 600}
TITLES = {"card": "SD card", "cloud": "cloud volume"}


def parse(text: str) -> Disk | None:
    """The type of the option --disk. None is the host's disk, without delays."""
    if re.fullmatch(r"[0-9]+,[0-9]+,[1-9][0-9]*", text):
        return Disk(*map(int, text.split(",")))
    if text != "none" and text not in MODELS:
        raise argparse.ArgumentTypeError(f"expected {CHOICES}")
    return MODELS.get(text)


def missing() -> str | None:
    """What this host lacks to model a disk, if anything."""
    if os.geteuid() != 0:
        return "root"
    try:
        os.close(os.open("/dev/fuse", os.O_RDWR))
    except OSError as error:
        return f"/dev/fuse ({error.strerror})"
    if absent := [name for name in ("cc", "pkg-config", "mkfs.ext4", "ip", "unshare") if not shutil.which(name)]:
        return ", ".join(absent)
    if subprocess.run(["pkg-config", "--exists", "fuse3"]).returncode:
        return "the Debian package libfuse3-dev"
    return None


def build() -> Path:
    if not PROGRAM.exists() or PROGRAM.stat().st_mtime < SOURCE.stat().st_mtime:
        PROGRAM.parent.mkdir(exist_ok=True)
        flags = subprocess.check_output(["pkg-config", "--cflags", "--libs", "fuse3"], text=True).split()
        subprocess.run(["cc", "-O2", "-o", PROGRAM, SOURCE, *flags], check=True)
    return PROGRAM


def mount(image: str, target: Path, disk: Disk | None, options: str = "loop",
          reads: tuple[int, Path] | None = None) -> None:
    """Mounts an image that already has its file system; mkfs on a modelled disk would be slow.

    The caller may delete the image at once. Unmounting the target frees it, with the loop device and slowdisk.
    Reads are delayed only with `reads`: the microseconds per request, and the file in which slowdisk counts them.
    """
    if disk:
        subprocess.run([str(build()), image, *map(str, (*disk, *(reads or ())))], check=True)
    try:
        subprocess.run(["mount", "-o", options, image, target], check=True)
    finally:
        if disk:
            subprocess.run(["umount", "--lazy", image], check=True)
