"""procedures.py: runs the procedures of the manual's Kubernetes.md, StandbyOnKubernetes.md and Kubeadm.md on the node.

    procedures.py [GROUP...] [--without GROUP...]       default: all groups

Belongs here: the order of the groups, and the report. Never here: their steps (chart.py and its neighbors).
"""

import argparse
import sys
import time
import traceback

from chart import Chart, Restores
from control_plane import ControlPlane
from forwarding import Forwarding
from group import Group, TooSlow
from plain import Plain
from standby import Standby
from timing import Timing

# They run in this order. The last two replace the store that the others depend on, and the last one removes etcd.
GROUPS: dict[str, type[Group]] = {
    "chart": Chart, "restores": Restores, "plain": Plain, "timing": Timing, "standby": Standby,
    "control-plane": ControlPlane, "forwarding": Forwarding,
}


def run_group(name: str) -> list[str]:
    """Returns the steps that failed. A missed time limit is the only failure after which the group continues."""
    group, failed = GROUPS[name](), []
    for step in group.steps():
        title, start = f"{name}: {step.__name__.replace('_', ' ')}", time.monotonic()
        try:
            step()
        except TooSlow as error:
            print(f"FAILED: {title}: {error}")
            failed.append(title)
        except Exception:
            print(f"FAILED: {title}\n{traceback.format_exc()}\n{group.describe()}")
            failed.append(title)
            break
        else:
            print(f"passed: {title} ({time.monotonic() - start:.0f} s)")
    group.close()
    return failed


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("groups", nargs="*")
    parser.add_argument("--without", nargs="*", default=[])
    options = parser.parse_args()
    names = set(options.groups or GROUPS) - set(options.without)
    if not names or not {*options.groups, *options.without} <= GROUPS.keys():
        sys.exit(f"Choose at least one of these groups: {' '.join(GROUPS)}")
    failed = [title for name in GROUPS if name in names for title in run_group(name)]
    if failed:
        sys.exit("\n  ".join(["These steps failed:", *failed]))
    print("All steps passed.")


if __name__ == "__main__":
    main()
