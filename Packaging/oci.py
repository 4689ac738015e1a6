#!/usr/bin/env python3
"""oci.py: writes a folder as a container image.

    oci.py FOLDER NAME:TAG ARCHITECTURE TARGET.tar <config.json

Standard input is the image's `config`. The file is an OCI layout with one layer, and has the list by which Docker finds
its way in older archives, so every engine loads it. Tools that write this format leave out `Healthcheck`, which Docker
and Podman heed. Belongs here: the format. Never here: what is in an image (image.sh). Standard library only.
Source: the image specification of the Open Container Initiative; moby's `docker save`.
"""

from __future__ import annotations

import gzip
import hashlib
import io
import json
import os
import sys
import tarfile
from pathlib import Path

TIME = int(os.environ["SOURCE_DATE_EPOCH"])
MEDIA = "application/vnd.oci.image"
MARTLET_UID = 65532


def layer(folder: Path) -> bytes:
    """The folder as an archive. All belongs to root but the home of the user martlet."""
    def owned(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid, entry.gid = MARTLET_UID if entry.name.startswith("var/lib/martlet") else 0, 0
        entry.uname = entry.gname = ""
        entry.mtime = TIME
        return entry

    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for name in sorted(os.listdir(folder)):
            archive.add(folder / name, name, filter=owned)
    return out.getvalue()


def main() -> None:
    folder, name, architecture, target = sys.argv[1:]
    config = json.load(sys.stdin)
    with tarfile.open(target, "w") as archive:
        def put(path: str, data: bytes) -> None:
            entry = tarfile.TarInfo(path)
            entry.size, entry.mtime = len(data), TIME
            archive.addfile(entry, io.BytesIO(data))

        def blob(kind: str, data: bytes) -> dict[str, object]:
            digest = hashlib.sha256(data).hexdigest()
            put(f"blobs/sha256/{digest}", data)
            return {"mediaType": f"{MEDIA}.{kind}", "digest": f"sha256:{digest}", "size": len(data)}

        def text(value: object) -> bytes:
            return json.dumps(value).encode()

        files = layer(Path(folder))
        packed = blob("layer.v1.tar+gzip", gzip.compress(files, compresslevel=6, mtime=0))
        about = blob("config.v1+json", text({
            "architecture": architecture, "os": "linux", "config": config,
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(files).hexdigest()}"]}}))
        manifest = blob("manifest.v1+json", text({
            "schemaVersion": 2, "mediaType": f"{MEDIA}.manifest.v1+json", "config": about, "layers": [packed]}))
        manifest["annotations"] = {"io.containerd.image.name": f"docker.io/library/{name}",
                                   "org.opencontainers.image.ref.name": name.split(":")[1]}
        put("index.json", text({"schemaVersion": 2, "manifests": [manifest]}))
        put("oci-layout", text({"imageLayoutVersion": "1.0.0"}))

        def path(part: dict[str, object]) -> str:
            return "blobs/" + str(part["digest"]).replace(":", "/")
        put("manifest.json", text([{"Config": path(about), "RepoTags": [name], "Layers": [path(packed)]}]))


if __name__ == "__main__":
    main()
