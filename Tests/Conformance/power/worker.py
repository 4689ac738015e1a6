"""worker.py: runs one job as the first process of new mount, network and PID namespaces.

Belongs here: the inside of those namespaces. Never here: their creation (__main__.py).
When this process ends in any way, the kernel kills the members, unmounts their disks and detaches the loop devices.
"""

from __future__ import annotations

import json
import os
import sys
import tempfile
import traceback
from pathlib import Path

from power.host import run
from power.job import Job, Order
from power.rig import Rig
from power.scenarios import CONTROL, SCENARIOS


def main(order: Order) -> None:
    assert os.getpid() == 1, "start this with `python -m power`"
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    os.environ["TMPDIR"] = tempfile.tempdir = "/run"
    output, sys.stdout = sys.stdout, open(os.devnull, "w")  # A cluster prints its logs when it is closed.
    job = Job(order, order.scenario == CONTROL, Path(tempfile.mkdtemp(prefix="power-")), output)
    while job.continues():
        rig = Rig(job)
        try:
            SCENARIOS[order.scenario].run(rig)
        except Exception:
            rig.fail(rig.activity, traceback.format_exc())
        rig.close()
    if job.wants_states():
        job.fail("all cases", "Too many cases in a row led to no crash state.")


if __name__ == "__main__":
    main(Order(**json.loads(sys.argv[1])))
