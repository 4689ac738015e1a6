"""parts.py: what a release must pass, and at which size.

Belongs here: the parts, each below those that it needs. Never here: what a suite does (Makefile).
"""

from __future__ import annotations

from pathlib import Path

from .host import Requirement, amd64, binary, cgroup_v1, commit, device, library, program, root
from .runner import Lane, Part

# The last release, and the first one, from which the storage format and the directory layout have to migrate.
PREVIOUS, FIRST = "51d59cdf", "4fc642a"
# The last release without cluster settings, encryption and the newer quota rules, which some upgrade tests need.
UNMANAGED = "8acff4b2"
FOLDER = Path(".build-release")
CONDA = FOLDER / "conda"
KUBE = f"KUBE_BIN=$PWD/{CONDA}/bin"
SERVER = ("tools", "build")
WITH_KUBE = (*SERVER, "kubernetes-tools")
WITH_GO = (*WITH_KUBE, "go-tools")
NODE = (root, amd64, cgroup_v1, program("micromamba"))


def shared(target: str, arguments: str = "", after: tuple[str, ...] = SERVER, *requires: Requirement) -> Part:
    return Part(target, f"make {target} {arguments}".strip(), after, requires)


def waiting(target: str, arguments: str = "", after: tuple[str, ...] = SERVER, *requires: Requirement) -> Part:
    return Part(target, f"make {target} {arguments}".strip(), after, requires, Lane.WAITING)


def background(target: str, arguments: str = "", after: tuple[str, ...] = ("tools",), *requires: Requirement) -> Part:
    return Part(target, f"make {target} {arguments}".strip(), after, requires, Lane.BACKGROUND)


def alone(target: str, arguments: str = "", after: tuple[str, ...] = SERVER, *requires: Requirement) -> Part:
    return Part(target, f"make {target} {arguments}".strip(), after, requires, Lane.ALONE)


def older(name: str, release: str, target: str) -> Part:
    command = f"Tools/release/older.sh {release} {FOLDER / release} {target}"
    return Part(name, command, ("tools",), (commit(release),), Lane.BACKGROUND)


PARTS = [
    Part("tools", "make setup conformance-tools"),
    Part("kubernetes-tools", f"[ -e {CONDA}/complete ] || micromamba create -q -y -p $PWD/{CONDA} -c conda-forge "
         f"kubernetes-{{server,node,client}}=1.34 kubernetes-helm minio-server; touch {CONDA}/complete",
         requires=(program("micromamba"),)),
    Part("build", "make testbed"),
    Part("go-tools", "make go-tools"),

    background("unit-build"),
    older("previous-release", PREVIOUS, "image"),
    older("unmanaged-release", UNMANAGED, "build"),
    older("first-release", FIRST, "build"),
    background("sim-build"),
    background("races-build"),
    background("fuzz-build"),
    background("arm64-build", "", ("tools",), amd64, root),
    background("explore", "", ("unit-build",)),
    background("archive-model", "SEEDS=1..200", ("unit-build",)),
    background("standby-sim", "SEEDS=1..30", ("unit-build",)),
    background("lab", "FLAGS='--trials 50'"),
    background("library", "", ("tools",), program("docc")),
    background("rebuilds"),
    background("arm64-unit", "", ("arm64-build",), amd64),
    background("arm64-sim", "SEED=1", ("arm64-build", "sim-build"), amd64),

    shared("crash", "ROUNDS=50"),
    shared("power-loss", "STATES=200", SERVER, root, device("/dev/fuse"), device("/dev/loop-control")),
    waiting("soak", "MARTLET_SOAK_SECONDS=30", SERVER, root),
    waiting("restarts", "MARTLET_RESTART_SEEDS=0:24"),
    shared("statefulset", f"ROUNDS=10 {KUBE}", WITH_KUBE, root),
    shared("helm", KUBE, WITH_KUBE, root),
    shared("patroni"),
    shared("recovery", f"MINIO={CONDA}/bin/minio {KUBE}", WITH_KUBE),
    shared("quota-kubernetes", KUBE, WITH_KUBE),
    shared("browser"),
    shared("v2", "REQUESTS=20000"),
    shared("testbed-seeds", "FLAGS='--seeds 5'"),
    shared("testbed-pairs"),
    waiting("try-packages", f"SUITES=bookworm {KUBE}", WITH_KUBE, root),
    shared("later-etcd", "", SERVER, binary("ETCD_3_6")),
    shared("upgrade", f"OLD={FOLDER / PREVIOUS}/martlet", (*SERVER, "previous-release")),
    waiting("lifecycle", f"OLD={FOLDER / PREVIOUS}/martlet FLAGS='--minutes 10'", (*SERVER, "previous-release"),
            root, program("nft")),
    Part("upgrade-unmanaged", f"make upgrade OLD={FOLDER / UNMANAGED}/martlet", (*SERVER, "unmanaged-release")),
    Part("upgrade-first", f"make upgrade OLD={FOLDER / FIRST}/martlet", (*SERVER, "first-release")),
    waiting("kubernetes", f"OLD_IMAGE={FOLDER / PREVIOUS}/image.tar WITHOUT=timing", (*SERVER, "previous-release"),
            *NODE),
    shared("sim", "TIME=60", ("sim-build",)),
    shared("sim-twice", "COUNT=100", ("sim-build",)),
    shared("sim-ledger", f"LEDGER={FOLDER}/logs/ledger.txt", ("sim-build",)),
    shared("harness", "TIME=10", ("sim-build",)),
    shared("races", "", ("tools", "races-build")),
    shared("fuzz", "SECONDS_PER_TARGET=10", ("fuzz-build",)),
    shared("arm64-cluster", "", (*SERVER, "arm64-build"), amd64),
    shared("arm64-conformance", "", ("tools", "arm64-build"), amd64),
    waiting("image-index", "", (*SERVER, "arm64-build"), amd64),

    # The benchmarks run just long enough to show that they work.
    shared("sim-figures", "", ("sim-build",)),
    shared("bench", "BENCH='-p node -r 1 -s 0.02'", WITH_GO),
    Part("bench-conditions", "make bench BENCH='-p serial,bucket,cold-cache,log-start,cleanup -r 1 -s 0.1'", WITH_GO,
         (root, device("/dev/fuse"), library("fuse3", "libfuse3-dev"))),
    Part("bench-quiet", "make bench BENCH='-p quiet -s 0.1'", WITH_GO, (root, program("valgrind"))),
    shared("bench-cluster", "BENCH='-r 1 -s 0.02 -k 0 -w put-seq'", WITH_GO),
    shared("bench-kubernetes", "KUBE_BENCH='-w A,B -s 0.05'", WITH_GO, root),
    shared("bench-archive", "BENCH='--parts undo --keys 2000'", WITH_GO),
    shared("bench-forwarding", f"{KUBE} BENCH='--only move --seconds 5'", WITH_KUBE, root),
    shared("bench-quota", "BENCH='--puts 64 --changes 20000'"),
    shared("failover", "FAILOVER='-r 1 -s KILL'", WITH_GO),
    alone("bench-standby", f"{KUBE} BENCH='--only lag --seconds 3' IMPACT='--size 20 --seconds 2 --only copy'",
          WITH_KUBE, root),

    alone("conformance"),
    alone("forwarding", KUBE, WITH_KUBE),
    Part("kubernetes-timing", "make kubernetes ONLY=timing", SERVER, NODE, Lane.ALONE),
    alone("steady", "STEADY='-t 60'", WITH_GO),
    alone("greedy", "FLAGS='--seconds 120' FLEET_SECONDS=60"),
    alone("availability", f"{KUBE} FLAGS='--again full-disk hung-disk cut-link crash-loop'", WITH_GO, root),
]
