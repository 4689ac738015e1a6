#!/usr/bin/env python3
"""metrics.py: prints Metrics.md, from the HELP and TYPE lines of a running member's /metrics.

    curl -s http://127.0.0.1:2379/metrics | Documentation/reference/metrics.py >Documentation/reference/Metrics.md

Start the member with --enable-v2, --metrics=extensive and --martlet-backup-dir, which add metrics.
Belongs here: turning those lines into a table. Never here: descriptions of metrics, which are in Sources.
"""

import re
import sys

INTRODUCTION = """\
# Metrics

A member exports these Prometheus metrics at `/metrics`. [Monitoring](../operate/Monitoring.md#metrics) says which to \
watch. Some appear only with `--enable-v2`, `--metrics=extensive` or scheduled backups. \
`metrics.py` generates this page.

| Metric | Type | Description |
|---|---|---|"""


def main() -> None:
    exposition = sys.stdin.read()
    descriptions: dict[str, str] = dict(re.findall(r"(?m)^# HELP (\S+) (.*)$", exposition))
    print(INTRODUCTION)
    for name, kind in sorted(re.findall(r"(?m)^# TYPE (\S+) (\S+)$", exposition)):
        description = descriptions[name].replace("|", "\\|")
        print(f"| `{name}` | {kind} | {description} |")


if __name__ == "__main__":
    main()
