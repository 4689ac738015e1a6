"""test_sql_worker.py: SQL runs in worker processes, so no statement can harm its member.

Belongs here: crashes, deadlines, shutdown, a worker's limits, unusual installations. Never here: what the shell
prints (test_shell.py). MARTLET_SQL_SEED and MARTLET_SQL_STATEMENTS choose other hostile statements.
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest

from client import Client, op_put
from cluster import wait_until
from hostile_sql import COUNTER, repeated, statements
from migration import martlet, refused
from server import Server, binary
from v2 import V2
from v2_accounts import ROOT, Accounts, checked

pytestmark = pytest.mark.martlet

# SQLite 3.40 overflows its stack on this path.
DEEP_PATH = f"SELECT json_set('{{}}', '$' || {repeated('.a', 400_000)}, 1) IS NULL"
# Minutes within single function calls, during which SQLite cannot be interrupted.
SLOW_LIKE = "SELECT " + " OR ".join(
    f"printf('%.*c', 9000000, 'a') LIKE '%' || printf('%.*c', 990, 'a') || '{last}'" for last in "bcde")


@pytest.fixture
def member() -> Iterator[Server]:
    with Server(environment={"SOME_SECRET": "hunter2"}) as server:
        yield server


def query(client: Client, sql: str, seconds: float = 60) -> grpc.Call:
    """Starts a query; the call yields the encoded messages of its response."""
    text = sql.encode()
    length, rest = b"", len(text)
    while rest >= 0x80:
        length, rest = length + bytes([rest & 0x7f | 0x80]), rest >> 7
    method = client.channel.unary_stream("/martletpb.SQL/Query")
    return method(b"\x0a" + length + bytes([rest]) + text, timeout=seconds)


def status(call: grpc.Call) -> tuple[str, str]:
    """Reads a response to its end."""
    try:
        for _ in call:
            pass
    except grpc.RpcError as error:
        return error.code().name, error.details()
    return "OK", ""


def value(server: Server, sql: str) -> str:
    return martlet("shell", f"--endpoints={server.endpoint}", "-f", "csv", sql).stdout.splitlines()[1]


def process_file(pid: int, name: str) -> str:
    """A file of the process in /proc; empty if the process is gone."""
    try:
        return Path(f"/proc/{pid}/{name}").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""


def children(server: Server) -> list[int]:
    """The member's child processes, zombies included."""
    pids = (int(name) for name in os.listdir("/proc") if name.isdigit())
    return [pid for pid in pids if f"\nPPid:\t{server.pid}\n" in process_file(pid, "status")]


def busy_workers(server: Server, count: int = 1) -> list[int]:
    """Waits for workers that have used 0.2 s of CPU time, and thus are inside their statement."""
    def busy() -> list[int] | None:
        found = [pid for pid in children(server) if sum(map(int, process_file(pid, "stat").split()[13:15])) >= 20]
        return found if len(found) == count else None
    return wait_until(busy, "the workers are busy")


@pytest.mark.timed
def test_a_stack_overflow_costs_only_its_query(member):
    with Client(member.endpoint) as client:
        code, details = status(query(client, DEEP_PATH))
        # Later releases of SQLite may refuse the path, or get by with less stack.
        assert code != "INTERNAL" or "died of signal 11" in details
        client.put(b"a", b"1")
    assert value(member, "SELECT count(*) FROM keys") == "1"


def test_a_crashed_worker_is_reported(member):
    with Client(member.endpoint) as client:
        call = query(client, SLOW_LIKE)
        os.kill(busy_workers(member)[0], signal.SIGSEGV)
        assert status(call) == ("INTERNAL", "the worker process of the query died of signal 11: simplify the statement")
    assert children(member) == []
    wait_until(lambda: "an SQL worker failed" in member.log(), "the crash is logged")


def test_a_worker_is_killed_at_the_deadline(member):
    refused("shell", f"--endpoints={member.endpoint}", "--timeout=1000", SLOW_LIKE, saying="deadline|time")
    wait_until(lambda: not children(member), "the worker is gone", 10)
    assert "an SQL worker failed" not in member.log()


def test_slow_queries_block_no_other_and_can_be_cancelled(member):
    with Client(member.endpoint) as client:
        calls = [query(client, SLOW_LIKE) for _ in range(3)]
        busy_workers(member, 3)
        assert value(member, "SELECT 7") == "7"
        calls.append(query(client, SLOW_LIKE))
        busy_workers(member, 4)
        assert status(query(client, "SELECT 7"))[1].startswith("too many queries")
        for call in calls:
            assert call.cancel()
        wait_until(lambda: not children(member), "the workers are gone", 10)
    assert value(member, "SELECT 7") == "7"


def test_the_worker_of_a_client_that_stopped_reading_is_reaped(member):
    with Client(member.endpoint) as client:
        call = query(client, f"{COUNTER} SELECT zeroblob(99999) FROM n")
        next(call)
        (worker,) = children(member)
        wait_until(lambda: process_file(worker, "stat").split()[2] == "S", "the worker waits for the client")
        call.cancel()
        wait_until(lambda: not children(member), "the worker is gone", 10)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_worker_ends_with_its_member(member, number):
    with Client(member.endpoint) as client:
        call = query(client, SLOW_LIKE)
        (worker,) = busy_workers(member)
        assert member.end(number) == (0 if number == signal.SIGTERM else -number)
        assert status(call)[0] == "UNAVAILABLE"
    wait_until(lambda: process_file(worker, "stat").split()[2:3] in ([], ["Z"]), "the worker is dead", 10)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can inspect a process that is not dumpable")
def test_a_worker_is_confined(member):
    with Client(member.endpoint) as client:
        call = query(client, SLOW_LIKE)
        (worker,) = busy_workers(member)
        limits = dict(re.findall(r"^Max ([a-z ]+?) +\d+ +(\d+)", process_file(worker, "limits"), re.MULTILINE))
        expected = {"data size": 384 << 20, "stack size": 8 << 20, "cpu time": 65, "core file size": 0,
                    "file size": 0, "open files": 0, "processes": 0}
        assert {name: int(limits[name]) for name in expected} == expected
        assert process_file(worker, "oom_score_adj") == "1000\n"
        assert process_file(worker, "comm") == "martlet-sql\n"
        # SQLite opens /dev/null in place of closed standard streams.
        targets = {path.name: os.readlink(path) for path in Path(f"/proc/{worker}/fd").iterdir()}
        assert targets.pop("0").startswith("socket:") and set(targets.values()) <= {"/dev/null"}
        assert "hunter2" not in process_file(worker, "environ")
        call.cancel()


@pytest.mark.timed  # A worker has low priority, and beside seven other tests it misses the deadline of 10 s.
def test_large_stores_and_rows(member):
    """Pages arrive in order, at random and as overflow chains; a row may be almost as large as the memory limit."""
    with Client(member.endpoint) as client:
        numbers = [number * 7919 % 3000 for number in range(3000)]
        for start in range(0, 3000, 100):
            client.txn(success=[op_put(b"/%04d" % n, b"%04d" % n * n) for n in numbers[start:start + 100]])
        for view in ("keys", "history"):
            sql = f"SELECT sum(length(value)) FROM {view} WHERE replace(value, substr(key, 2), '') = ''"
            assert value(member, sql) == str(4 * sum(numbers))
        assert sum(map(len, query(client, "SELECT zeroblob(60000000), 1"))) > 60_000_000
        assert status(query(client, f"{COUNTER} SELECT randomblob(9999) FROM n ORDER BY 1"))[0] == "RESOURCE_EXHAUSTED"


def test_the_program_may_be_replaced_on_disk(tmp_path):
    program = Path(shutil.copy(binary(), tmp_path / "martlet"))
    with Server(executable=program) as server:
        program.unlink()
        shutil.copy("/bin/false", program)
        assert value(server, "SELECT 7") == "7"
    program.unlink()


@pytest.mark.skipif(os.geteuid() != 0, reason="a mount namespace needs root")
def test_without_proc(monkeypatch):
    with Server(start=False) as server:
        # The settings come from variables, so that this tests the worker and not how flags are found.
        program, *flags = server.command()
        for name, _, setting in (flag.removeprefix("--").partition("=") for flag in flags):
            server.environment["ETCD_" + name.upper().replace("-", "_")] = setting
        monkeypatch.setattr(server, "command", lambda: [program])
        server.launcher = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "sh"]
        assert value(server.start(), "SELECT 7") == "7"


def test_started_through_the_loader():
    """The tarball starts the program in this way, so /proc/self/exe is the dynamic loader."""
    libraries = subprocess.run(["ldd", binary()], capture_output=True, text=True, check=True).stdout
    with Server(start=False) as server:
        server.launcher = [re.findall(r"/\S*/ld-linux\S*", libraries)[0], "--argv0", "martlet"]
        assert value(server.start(), "SELECT 7") == "7"


def test_sql_reveals_nothing_of_api_v2():
    with Server(["--enable-v2"]) as server, Client(server.endpoint) as client:
        checked(Accounts(server.endpoint))
        assert V2(server.endpoint, ROOT).put("/a", "v2-secret").status == 201
        for view in ("keys", "history", "kine", "prefixes"):
            assert value(server, f"SELECT count(*) FROM {view}") == "0"
        hidden = {"v2_node": "val", "v2_event": "body", "dbstat": "payload", "sqlite_dbpage": "data"}
        for table, column in hidden.items():
            for sql in (f"SELECT * FROM {table}", f"SELECT count(*) FROM main.{table}",
                        f"SELECT {column} FROM (SELECT NULL AS {column}) FULL JOIN {table} USING({column})",
                        f"SELECT {column} FROM (SELECT NULL AS {column}) NATURAL FULL JOIN {table}"):
                code, details = status(query(client, sql))
                assert code == "INVALID_ARGUMENT" and re.search("no (such )?table", details), (sql, details)


def test_a_member_survives_hostile_statements(member):
    seed, count = int(os.environ.get("MARTLET_SQL_SEED", "1")), int(os.environ.get("MARTLET_SQL_STATEMENTS", "40"))
    outcomes = {"OK", "INVALID_ARGUMENT", "RESOURCE_EXHAUSTED", "DEADLINE_EXCEEDED", "INTERNAL"}
    with Client(member.endpoint) as client:
        for number, sql in enumerate(statements(seed, count)):
            code, details = status(query(client, sql, seconds=0.5))
            assert code in outcomes, (seed, number, details, sql[:200])
            client.put(b"/%d" % number, b"alive")
    wait_until(lambda: not children(member), "all workers are gone")
    assert value(member, "SELECT count(*) FROM keys") == str(count)
    assert member.stop() == 0
