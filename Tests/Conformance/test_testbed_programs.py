"""test_testbed_programs.py: martlet-testbed with programs of many processes, with TLS, and on a slow network.

Belongs here: shell scripts, and sample_patterns.py. Never here: one sample for each rule (test_testbed.py).
"""

import json
import os
import sys

import pytest

from etcdctl import TOOLS
from samples import CLIENTS, rules, run

pytestmark = pytest.mark.cluster
PATTERNS = CLIENTS.with_name("sample_patterns.py")

PRELUDE = f"""
    ctl() {{ {TOOLS}/bin/etcdctl-3.5 --dial-timeout=30s --command-timeout=30s "$@"; }}
    api() {{ curl -s "$MARTLET_TESTBED_URL$@"; }}
    post() {{ curl -sN "${{ETCD_ENDPOINTS%%,*}}/v3/$1" -d "$2" "${{@:3}}"; }}
    watch() {{ post watch '{{"create_request":{{"key":"YQ==","range_end":"Yg==","start_revision":'$1'}}}}'; }}
"""


def script(text, *flags):
    return run(*flags, "--", "bash", "-c", PRELUDE + text)


@pytest.mark.parametrize("text, expected", [
    ("while sleep 0.2; do watch 0; done", ["watch-gap"]),
    ("watch 0; while sleep 0.5; do post maintenance/status {}; done", ["watch-not-resumed"]),
    ("while sleep 0.2; do watch 1; done", []),
])
def test_each_curl_continues_the_last(tmp_path, text, expected):
    (tmp_path / "faults").write_text("fault reset after watch\n" + "grace 5s" * len(expected))
    done = script(text, f"--scenario={tmp_path}/faults", "--stop")
    assert (done.returncode, rules(done)) == (len(expected), expected), done.stderr


@pytest.mark.parametrize("restored, expected", [("a", ["lease-not-replaced"]), ("b a", [])])
def test_all_keys_of_a_lease_have_to_return(restored, expected):
    done = script(f"""
        keys="a b"
        while lease=$(ctl lease grant 60 | cut -d' ' -f2); do
            for key in $keys; do ctl put /$lease/$key 1 --lease=$lease; done
            while ctl lease keep-alive --once $lease; do sleep 0.5; done
            keys="{restored}"
        done""", "--scenario=lease", "--stop", "--strict")
    assert (done.returncode, rules(done)) == (len(expected), expected), done.stderr
    assert ('/b" is missing' in done.stderr) == bool(expected)


@pytest.mark.parametrize("program, detail, scenario, status, expected", [
    ("locked_update", "fenced", "lock", 0, []),
    ("locked_update", "unmodified", "lock", 0, []),
    ("locked_update", "lock exists", "lock", 1, ["write-without-lock"]),
    ("locked_update", "any version", "lock", 1, ["write-without-lock"]),
    ("locked_update", "any revision", "lock", 1, ["write-without-lock"]),
    ("locked_update", "second write", "lock", 1, ["write-without-lock"]),
    ("locked_update", "blind release", "lock", 1, ["rival-evicted"]),
    ("registration", "", "lease", 1, ["lease-not-replaced"]),
    ("finished_job", "", "quorum", 0, []),
    ("late_watch", "status", "race", 1, ["watch-gap"]),
    ("late_watch", "one key", "race", 3, ["watch-gap"]),
    ("bounded_update", "exact", "conflict", 0, []),
    ("bounded_update", "any revision", "conflict", 1, ["lost-update"]),
    ("bounded_update", "one too high", "conflict", 1, ["lost-update"]),
    ("bounded_update", "retry without reading", "conflict", 1, ["lost-update"]),
    ("unused_token", "", "token", 1, ["no-new-login"]),
])
def test_one_detail_decides(program, detail, scenario, status, expected):
    done = run(f"--scenario={scenario}", "--seed=1", "--stop", sys.executable, PATTERNS, program, detail)
    assert (done.returncode, rules(done)) == (status, expected), done.stderr


@pytest.mark.parametrize("details, expected", [
    ("pinned, first", []),
    ("first", []),
    ("last, read again", []),
    ("last", ["watch-gap"]),
    ("pinned, last", ["watch-gap"]),
    ("overlapping, last", ["watch-gap"]),
    ("descending, last", ["watch-gap"]),
])
def test_a_change_between_pages_must_not_be_lost(details, expected):
    done = run("--scenario=race", "--stop", *["--grace=2s"] * len(expected), sys.executable, PATTERNS, "paged_cache",
               details)
    assert (done.returncode, rules(done)) == (len(expected), expected), done.stderr
    assert ("Between two pages" in done.stderr) == bool(expected)


def test_the_run_ends_although_no_write_succeeds(tmp_path):
    (tmp_path / "faults").write_text("grace 1s\nfault drop")
    done = run(f"--scenario={tmp_path}/faults", "--stop", sys.executable, PATTERNS, "failing_writes", "")
    assert (done.returncode, done.report["faults"][0]["outcome"]) == (3, "the program had no write that succeeded")


def test_the_run_ends_although_the_program_never_comes_to_rest(tmp_path):
    (tmp_path / "faults").write_text("grace 1s\nfault latency 1ms after keepalive 3")
    done = run(f"--scenario={tmp_path}/faults", "--stop", sys.executable, PATTERNS, "endless_recovery", "")
    assert done.returncode in (1, 3) and "lease-not-replaced" in rules(done), done.stderr
    assert "timed out" not in done.stderr


def test_the_run_ends_although_the_program_reads_no_events():
    """The delayed events exceed the buffers of the sockets."""
    done = script("""
        watch 0 | { read -r _; api /faults -d 'stall last 3s' >&2; sleep 600; } &
        until api /report | grep -q '"fault":"stall'; do sleep 0.1; done
        for _ in $(seq 12); do
            printf '{"key":"YQ==","value":"%01200000d"}' 0 | curl -s "${MARTLET_TESTBED_DIRECT%%,*}/v3/kv/put" -d @-
        done >&2
        api /faults/1""", "--scenario=none")
    assert done.stdout and json.loads(done.stdout)["hit"], done.stderr


def test_a_program_that_never_exits_times_out():
    done = script("""api /faults -d 'latency 1ms' >&2; post kv/range '{"key":"YQ=="}' >&2; sleep 600""",
                  "--scenario=none", "--timeout=2s")
    assert done.returncode == 3 and "The run timed out after 2 s" in done.stderr, done.stderr


def test_an_optional_check_does_not_hide_a_required_one_at_exit():
    """Exiting is a correct reaction to the end of lease 1, which has no keys, but leaves lease 2 unreplaced."""
    done = script("""
        for id in 1 2; do post lease/grant '{"ID":'$id',"TTL":600}'; done
        post kv/put '{"key":"YQ==","lease":2}'
        for id in 1 2; do
            post lease/keepalive '{"ID":'$id'}'
            curl -s "${MARTLET_TESTBED_DIRECT%%,*}/v3/lease/revoke" -d '{"ID":'$id'}'
            post lease/keepalive '{"ID":'$id'}'
        done""", "--scenario=none", "--grace=60s")
    assert done.report["rules"]["lease-not-replaced"] == "undecided", done.stderr


def test_more_leases_than_are_followed_hide_no_bug(tmp_path):
    (tmp_path / "faults").write_text("fault expire after keepalive 420")
    done = run(f"--scenario={tmp_path}/faults", "--stop", sys.executable, PATTERNS, "many_leases", "")
    assert (done.returncode, rules(done)) == (1, ["lease-not-replaced"]), done.stderr


def test_a_forgotten_fault_spares_the_next_test():
    done = script("api /faults -d 'drop after write' >&2; api /forget -X POST >&2; ctl put a 1", "--scenario=none")
    assert (done.stdout, done.report["verdict"]) == ("OK\n", "fault-missed")


def test_a_correct_process_does_not_hide_a_wrong_one(tmp_path):
    (tmp_path / "faults").write_text("fault quorum after watch 2 last 4s")
    done = run(f"--scenario={tmp_path}/faults", "--stop", "sh", "-c", 'echo $$; "$@" & exec "$@" watch-not-resumed',
               "sh", sys.executable, CLIENTS, "watcher")
    assert (done.returncode, rules(done)) == (1, ["watch-not-resumed"]), done.stderr
    assert all(each["client"].endswith(f"[{done.stdout.strip()}]") for each in done.report["findings"])


def test_a_process_that_exits_may_have_finished():
    done = script("api /faults -d 'compact after watch' >&2; watch 0 >&2; api /verdict -d mine", "--scenario=none",
                  "--grace=5s")
    assert (done.returncode, rules(done)) == (3, ["client-exited"]), done.stderr
    assert [(each["test"], each["fault_id"]) for each in json.loads(done.stdout)["findings"]] == [("mine", 1)]


def test_each_test_has_its_own_verdict():
    done = script(f"""
        for mistake in no-list-after-compaction ""; do
            id=$(api /faults -d 'compact after watch' | cut -c7)
            {sys.executable} {CLIENTS} watcher $mistake &
            api /faults/$id >&2; api /verdict -d "test $mistake"; kill $!
        done
        api /verdict -X POST""", "--scenario=none")
    verdicts = [json.loads(line)["verdict"] for line in done.stdout.splitlines()]
    assert (done.returncode, verdicts) == (1, ["findings", "passed", "not-tested"]), done.stderr


def test_a_lease_that_was_never_tested_keeps_the_run_from_passing(tmp_path):
    (tmp_path / "faults").write_text("coverage on\nfault reset after watch")
    done = script("ctl put a 1 --lease=$(ctl lease grant 600 | cut -d' ' -f2); while sleep 0.2; do watch 1; done",
                  f"--scenario={tmp_path}/faults", "--stop")
    assert (done.returncode, done.report["rules"]["watch-gap"]) == (3, "passed"), done.stderr
    assert "the program uses leases" in done.stderr


def test_tls_needs_the_client_certificate_and_is_judged():
    done = script("""
        post kv/range '{"key":"YQ=="}' --cacert $ETCDCTL_CACERT || echo refused
        head -c 500000 /dev/zero | ctl put a
        ctl member list | grep -c 'https://127.0.0.1'
        while sleep 0.2; do ctl watch --rev=1 --prefix b >&2; done""", "--tls", "--scenario=restart", "--stop")
    assert (done.stdout.split(), done.report["rules"]["watch-not-resumed"]) == (["refused", "OK", "3"], "passed")
    assert "A TLS handshake failed" in done.stderr


@pytest.mark.parametrize("fault, seconds", [("latency 1s", 2), ("bandwidth 20k", 1.9)])
def test_a_slow_network_delays_but_loses_nothing(fault, seconds):
    value = os.urandom(20_000).hex()
    done = script(f"""
        post kv/put '{{"key":"YQ==","value":"{value}"}}' >&2
        api /faults -d '{fault}' >&2
        post kv/range '{{"key":"YQ=="}}' -w '\\n%{{time_total}}\\n'
        api /faults -d 'latency 30m optional' >&2; api /faults/2 -X DELETE >&2
        post kv/range '{{"key":"Yg=="}}' >&2""", "--scenario=none")
    response, elapsed = done.stdout.split()
    assert (done.returncode, json.loads(response)["kvs"][0]["value"]) == (0, value), done.stderr
    assert float(elapsed) >= seconds
