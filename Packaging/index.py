#!/usr/bin/env python3
"""index.py: joins images of different architectures into one multi-architecture image; `make image-index`.

    index.py TARGET.tar IMAGE.tar...

The images are those of oci.py, wherever they were built. The result is an OCI layout whose only entry is an index.
Belongs here: the index. Never here: the format of one image (oci.py). Standard library only.
Source: the image specification of the Open Container Initiative.
"""

from __future__ import annotations

import hashlib
import io
import json
import sys
import tarfile

INDEX = "application/vnd.oci.image.index.v1+json"


def read(image: str) -> dict[str, bytes]:
    with tarfile.open(image) as archive:
        return {entry.name: file.read() for entry in archive if (file := archive.extractfile(entry))}


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    target, *images = sys.argv[1:]
    files: dict[str, bytes] = {}
    manifests, names = [], []
    for image in images:
        files |= read(image)
        [manifest] = json.loads(files["index.json"])["manifests"]
        [listed] = json.loads(files.pop("manifest.json"))  # Docker's older list cannot name platforms.
        config = json.loads(files[listed["Config"]])
        names.append(manifest.pop("annotations"))
        manifests.append(manifest | {"platform": {key: config[key] for key in ("architecture", "os")}})
    if any(name != names[0] for name in names):
        sys.exit("the images are of different releases")
    if len({manifest["platform"]["architecture"] for manifest in manifests}) < len(manifests):
        sys.exit("two of the images have the same architecture")

    index = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": manifests}).encode()
    digest = hashlib.sha256(index).hexdigest()
    files[f"blobs/sha256/{digest}"] = index
    files["index.json"] = json.dumps({"schemaVersion": 2, "manifests": [
        {"mediaType": INDEX, "digest": f"sha256:{digest}", "size": len(index), "annotations": names[0]}]}).encode()
    with tarfile.open(target, "w") as archive:
        for name, data in sorted(files.items()):
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    print(target)


if __name__ == "__main__":
    main()
