#!/usr/bin/env python3
"""survey.py: runs released clients and programs under martlet-testbed, for Documentation/clients/Testbed.md.

    survey.py [--server ETCD] [--seed 1] [--jobs 6] [--out DIRECTORY] [SUBJECT[:SCENARIO]...]

It needs root, the Python environments of ../tools.sh, and in PATH etcdctl, busybox, the programs of programs.sh, and
client.go built as `go-client`. Each run has its own network and /run.
"""

import argparse
import json
import os
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).resolve().parent
BUILD = HERE.parents[2] / ".build/release"
TOOLS = Path(os.environ.get("MARTLET_TOOLS", HERE.parents[2] / ".venv"))
WATCH = "restart quorum compaction stall partition blackhole restore"


def python(library, mode):
    return [TOOLS / f"venv-{library}/bin/python", HERE / "python_clients.py", library, mode]


# The command of each subject, and the scenarios that apply to it.
SUBJECTS = {
    "go-watch": (["go-client", "watch"], WATCH),
    "go-watch-tuned": (["go-client", "watch-tuned"], WATCH),
    "go-session": (["go-client", "session"], "keepalive lease quorum blackhole token"),
    "go-mutex": (["go-client", "mutex"], "lock campaign"),
    "go-election": (["go-client", "election"], "lock campaign"),
    "go-stm": (["go-client", "stm"], "lost-response token"),
    **{f"{library}-watch": (python(library, "watch"), WATCH) for library in ("etcd3", "aetcd", "etcd3gw")},
    "aetcd-read": (python("aetcd", "read"), "token"),
    "coredns": ([HERE / "programs.sh", "coredns"], "quorum blackhole freeze token"),
    "traefik": ([HERE / "programs.sh", "traefik"], f"{WATCH} token"),
    "vip-manager": ([HERE / "programs.sh", "vip-manager"], f"{WATCH} token"),
    "patroni": ([HERE / "programs.sh", "patroni"], f"{WATCH} keepalive lease token"),
}

# Seconds until a program has started.
WARMUP = {"coredns": 3, "traefik": 5, "vip-manager": 3, "patroni": 25}


def run(subject, scenario, options):
    """One line of the result."""
    out = Path(options.out, f"{subject}-{scenario}")
    out.mkdir(parents=True, exist_ok=True)
    with open(out / "output.txt", "w") as output:
        status = subprocess.call(
            [HERE.parent / "as_root.sh", BUILD / "martlet-testbed", "run", "--stop", f"--seed={options.seed}",
             f"--scenario={scenario}", f"--server={options.server}", f"--out={out}",
             f"--warmup={WARMUP.get(subject, 0)}s", "--", *SUBJECTS[subject][0]],
            stdout=output, stderr=output)
    if status == 2:
        return f"{subject}:{scenario} could not run"
    report = json.loads((out / "report.json").read_text())
    rules = sorted({finding["rule"] + "?" * finding["suspicion"] for finding in report["findings"]})
    return " ".join([f"{subject}:{scenario}", report["verdict"], *rules, *report["remarks"]])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", default=BUILD / "martlet")
    parser.add_argument("--seed", default="1")
    parser.add_argument("--jobs", type=int, default=6)
    parser.add_argument("--out", default=None, help="default: a new temporary directory")
    parser.add_argument("subjects", nargs="*", default=SUBJECTS)
    options = parser.parse_args()
    options.out = options.out or tempfile.mkdtemp(prefix="survey-")
    print(f"The reports are in {options.out}. A question mark follows a suspicion.")
    cases = [(subject, scenario) for subject, _, named in (word.partition(":") for word in options.subjects)
             for scenario in (named or SUBJECTS[subject][1]).split()]
    with ThreadPoolExecutor(options.jobs) as pool:
        for line in pool.map(lambda case: run(*case, options), cases):
            print(line, flush=True)


if __name__ == "__main__":
    main()
