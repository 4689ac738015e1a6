"""Runs cells of a standby: python -m availability.standby FOLDER SECONDS ETCD GO_CLIENTS KUBE_BIN CELL...

Each cell's row of the table is written to FOLDER/CELL.row.
"""

from __future__ import annotations

import sys
import time
from contextlib import ExitStack
from pathlib import Path

from availability.events import DEADLINE_SECONDS
from availability.go_clients import start_api_server
from availability.measures import Run
from availability.rig import Rig
from availability.standby.faults import FAULTS
from availability.standby.side import Seen, Side
from availability.standby.sites import Sites
from availability.verdict import standby_regressions, verdict_of

MEGABYTES = 500


def row(cell: str, direct: Seen, through: Seen) -> str:
    verdict = verdict_of(cell, list(standby_regressions(direct, through)))
    sides = [(f"{seen.failed}/{seen.requests}", f"{seen.outage:.1f}", f"{seen.pause:.1f}",
              " and ".join(sorted(seen.lost)) or "none") for seen in (direct, through)]
    return f"| {cell} | {' | '.join(map('; '.join, zip(*sides, strict=True)))} | {verdict} |"


def run_cell(sites: Sites, cell: str, sides: list[Side], seconds: float) -> str:
    victim, rig = sites.followed(), sites.rig
    sites.source.hand_over(next(each for each in sites.source.members if (each is victim) == ("etcd-leader" in cell)))
    rig.wait(lambda: all(side.is_ready() for side in sides), "all clients are served", 120)
    assert sites.followed() is victim, "the standby has moved before the fault"
    began = time.time()
    with FAULTS[cell](sites, victim):
        rig.wait(lambda: time.time() > began + seconds, "the fault has lasted", 2 * seconds)
    # The end of a fault may cause an outage too.
    time.sleep(2 * DEADLINE_SECONDS)
    return row(cell, *(side.seen(Run(began, time.time(), "")) for side in sides))


def main(folder: str, seconds: str, etcd: str, go_clients: str, kube: str, *cells: str) -> None:
    kube_bin = Path(kube) if kube else None
    with ExitStack() as cleanup:
        rig = Rig(cleanup, Path(folder), fast_failover=True)
        sites = Sites(rig, Path(etcd), MEGABYTES)
        clusters = {"direct": sites.source, "through": sites.standby}
        urls = {name: start_api_server(rig, kube_bin, cluster.endpoints) if kube_bin else ""
                for name, cluster in clusters.items()}
        for cell in cells:
            with ExitStack() as stack:
                sides = [Side(rig, stack, f"{cell}.{name}", cluster, urls[name], Path(go_clients), kube_bin)
                         for name, cluster in clusters.items()]
                Path(folder, f"{cell}.row").write_text(text := run_cell(sites, cell, sides, float(seconds)))
            print(text, file=sys.stderr, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
