"""hostile_sql.py: a seeded generator of SQL statements that crash, stall or bloat SQLite.

Belongs here: building statements. Never here: sending them (test_sql_worker.py).
"""

from __future__ import annotations

import random
from collections.abc import Callable

COUNTER = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n)"
SOURCES = ("keys", "history", "kine", "leases", "members", "prefixes", "clients", "json_each('[1, 2]')")
PIECES = ("a", ".a", "[0]", "[#]", "[", '{"a":', "%", "%a", "_", "*[", "\\", "é", "9", " ", "%99999s")
CALLS = (
    "json_set('{{}}', '$' || {0}, {1})", "json_insert('[]', '$' || {0}, {1})", "json_extract({0}, '$' || {1})",
    "json_remove({0}, {1})", "json_valid({0})", "json_array({0}, {1})", "({0} LIKE substr({1}, 1, 999))",
    "({0} GLOB substr({1}, 1, 999))", "printf({0}, {1})", "strftime({0}, 0, {1})", "replace({0}, 'a', {1})",
    "instr({0}, {1})", "trim({0}, {1})", "readable({0})", "prefix({0}, {1})", "quote({0})", "hex({0})",
    "({0} || {1})", "substr({0}, {1})", "(SELECT count(*) FROM json_tree({0}))")


def repeated(piece: str, count: int) -> str:
    """A short expression whose value is the piece, `count` times."""
    return f"replace(printf('%.*c', {count}, 'x'), 'x', '{piece}')"


def _value(prng: random.Random, depth: int) -> str:
    if depth > 0:
        return prng.choice(CALLS).format(_value(prng, prng.randrange(depth)), _value(prng, prng.randrange(depth)))
    if prng.random() < 0.75:
        return repeated(prng.choice(PIECES), prng.choice((1, 999, 2001, 400_000, 3_000_000)))
    return prng.choice(("NULL", "-9223372036854775808", "9e999", "x'ff00'", "zeroblob(60000000)", "randomblob(99999)"))


def _expression(prng: random.Random) -> str:
    return f"SELECT length({_value(prng, prng.randint(1, 3))})"


def _nesting(prng: random.Random) -> str:
    before, after = prng.choice((("(", ")"), ("(SELECT ", ")"), ("NOT ", ""), ("", " + 1"), ("", " UNION SELECT 1"),
                                 ("abs(", ")"), ("", " COLLATE nocase"), ("CASE WHEN 1 THEN ", " END")))
    depth = prng.choice((90, 999, 50_000))
    return f"SELECT {before * depth}1{after * depth}"


def _chain(prng: random.Random) -> str:
    """Table expressions that refer to the previous one, which SQLite expands recursively."""
    count = prng.choice((30, 2000, 20_000))
    step = prng.choice(("SELECT x FROM t{0}", "SELECT x || x FROM t{0}", "SELECT a.x FROM t{0} a, t{0} b"))
    steps = ", ".join(f"t{number + 1}(x) AS ({step.format(number)})" for number in range(count))
    return f"WITH t0(x) AS (SELECT 'a'), {steps} SELECT length(x) FROM t{count}"


def _join(prng: random.Random) -> str:
    sources = ", ".join(prng.choice(SOURCES) for _ in range(prng.choice((2, 20, 64))))
    return f"SELECT count(*) FROM {sources}"


def _endless(prng: random.Random) -> str:
    column = prng.choice(("x", "group_concat(x)", "json_group_array(x)", "sum(x) OVER ()", "randomblob(9999)"))
    return f"{COUNTER} SELECT {column} FROM n {prng.choice(('WHERE x < 0', 'ORDER BY 1 DESC', 'GROUP BY -x'))}"


def _wide(prng: random.Random) -> str:
    return "SELECT " + ", ".join(["zeroblob(40000000)"] * prng.choice((2, 2000)))


def statements(seed: int, count: int) -> list[str]:
    """The same statements for the same seed."""
    prng = random.Random(seed)
    kinds: list[Callable[[random.Random], str]] = [*[_expression] * 5, _nesting, _chain, _join, _endless, _wide]
    return [prng.choice(kinds)(prng) for _ in range(count)]
