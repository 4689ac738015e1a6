"""actions: the greedy clients, by name. Each is a function of a Job, and its docstring is its line in --help."""

from __future__ import annotations

from collections.abc import Callable

from greedy.actions import bursts, connections, deletions, floods, maintenance, reads, watches, web, writes
from greedy.job import Job

ACTIONS: dict[str, Callable[[Job], None]] = {
    action.__name__: action
    for module in (writes, reads, deletions, watches, connections, maintenance, web, bursts, floods)
    for action in module.ACTIONS}
