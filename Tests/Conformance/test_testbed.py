"""test_testbed.py: martlet-testbed finds each mistake, accuses no correct client, and cleans up after itself.

Belongs here: the rules, the reports, the HTTP API and the command line. Never here: many seeds (samples.py).
"""

import base64
import json
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

from cluster import wait_until
from etcdctl import TOOLS
from samples import CLIENTS, CORRECT, SAMPLES, SERVICE_SAMPLES, TESTBED, rules, run, run_sample
from server import REPOSITORY, binary

pytestmark = pytest.mark.cluster
EXAMPLE = REPOSITORY / "Testbed/Examples/watcher.py"
ETCDCTL = TOOLS / "bin/etcdctl-3.5"


def scenario(folder, text, encoding="utf-8"):
    (folder / "scenario.txt").write_text(text, encoding=encoding)
    return f"--scenario={folder}/scenario.txt"


@pytest.mark.parametrize("mistake, client, name", SAMPLES)
def test_a_wrong_client_is_caught(mistake, client, name):
    done = run_sample(client, name, 1, mistake)
    assert (done.returncode, rules(done)) == (1, [mistake]), done.stderr
    is_suspicion = mistake in ("write-without-lock", "write-repeated", "no-progress")
    assert {finding["suspicion"] for finding in done.report["findings"]} == {is_suspicion}


@pytest.mark.parametrize("client, name", CORRECT)
def test_a_correct_client_passes(client, name):
    done = run_sample(client, name, 1)
    assert (done.returncode, done.report["findings"], done.report["remarks"]) == (0, [], []), done.stderr
    assert done.report["faults"][0]["hit"]
    assert [fault for fault in done.report["faults"] if not fault["hit"] and name != "token"] == []
    tested = [rule for rule, *pair in SAMPLES if pair == [client, name]] or ["no-progress", "renewal-stopped"]
    assert "passed" in [done.report["rules"][rule] for rule in tested], done.stderr
    assert done.report["rules"]["lost-update"] == ("passed" if name == "conflict" else "not-exercised")


@pytest.mark.parametrize("arguments, expected", [(["--grace=5s", EXAMPLE], ["no-list-after-compaction"]),
                                                 (["--grace=5s", "--ignore=no-list-after-compaction", EXAMPLE], []),
                                                 ([EXAMPLE, "--fixed"], [])])
def test_the_example_over_the_json_gateway(arguments, expected):
    done = run("--scenario=compaction", "--stop", *arguments)
    assert (done.returncode, rules(done)) == (len(expected), expected), done.stderr


def test_a_client_that_moves_on_to_other_keys_is_only_suspected():
    done = run("--scenario=compaction", "--stop", "--grace=5s", sys.executable, CLIENTS, "waiter")
    assert (done.returncode, rules(done)) == (3, ["watch-not-resumed"]), done.stderr


def test_a_client_that_is_behind_can_tell_a_restore():
    done = run_sample("laggard", "restore", 1)
    assert (done.returncode, rules(done), done.report["rules"]["future-revision"]) == (0, [], "passed"), done.stderr


def test_a_client_that_cannot_tell_a_restore_is_not_judged():
    done = run_sample("mirror", "restore", 1)
    # On a busy host it may have handled no event at all, and then misses nothing.
    outcome = (done.returncode, rules(done), done.report["rules"]["future-revision"])
    assert outcome in [(3, [], "undecided"), (0, [], "passed")], done.stderr


@pytest.mark.parametrize("client", ["mirror", "skipper"])
def test_a_client_that_watches_from_now_on_after_a_restore_has_a_gap(client):
    done = run_sample(client, "restore", 1, "watch-gap")
    assert (done.returncode, rules(done)) == (1, ["watch-gap"]), done.stderr


def test_a_lease_that_the_client_has_given_up_needs_no_renewal(tmp_path):
    faults = scenario(tmp_path, "fault reset after keepalive 3\nfault freeze after keepalive 6 last 300ms\n")
    done = run(faults, "--stop", sys.executable, CLIENTS, "holder")
    assert (done.returncode, rules(done)) == (0, []), done.stderr


def test_a_lock_that_the_client_has_abandoned_needs_no_reaction(tmp_path):
    faults = scenario(tmp_path, "grace 5s\nfault drop after write 3\nfault expire after write 4 optional\n")
    done = run(faults, "--stop", sys.executable, CLIENTS, "holder")
    assert (done.returncode, rules(done)) == (0, []), done.stderr


def test_a_failed_second_attempt_does_not_abandon_a_lock(tmp_path):
    done = run(scenario(tmp_path, "fault expire after lock\n"), "--stop", sys.executable, CLIENTS, "insister")
    assert (done.returncode, rules(done)) == (1, ["write-without-lock"]), done.stderr


def test_every_rule_has_a_sample_and_is_on_the_page():
    source = (REPOSITORY / "Testbed/Checks/Rule.swift").read_text()
    named = {line.split('"')[1] for line in source.splitlines() if line.startswith("    case ")}
    assert named == {rule for rule, *_ in SAMPLES + SERVICE_SAMPLES} | {"client-exited"}
    page = (REPOSITORY / "Documentation/clients/Testbed.md").read_text()
    listed = subprocess.check_output([TESTBED, "scenarios"], text=True).splitlines()
    assert [name for name in named | {line.split()[0] for line in listed} if f"`{name}`" not in page] == []


def test_a_run_that_judged_nothing_does_not_pass():
    done = run("--scenario=none", "--", ETCDCTL, "put", "a", "b")
    assert (done.returncode, done.report["verdict"]) == (3, "not-tested")
    assert set(done.report["rules"].values()) == {"not-exercised"}
    assert len(ElementTree.fromstring(done.files["junit.xml"]).findall(".//failure")) == 1


def test_a_fault_that_never_hit_does_not_pass():
    done = run("--scenario=lease", "--", ETCDCTL, "put", "a", "b")
    assert (done.returncode, done.stdout, done.report["verdict"]) == (3, "OK\n", "fault-missed")
    assert "the event `keepalive` occurred 0 of" in done.report["faults"][0]["outcome"]
    assert len(ElementTree.fromstring(done.files["junit.xml"]).findall(".//failure")) == 1


def test_the_run_waits_for_a_slow_program_to_trigger_a_required_fault():
    done = run("--scenario=compaction", "--stop", "--grace=5s", "sh", "-c", 'sleep 11; exec "$@"', "sh",
               sys.executable, CLIENTS, "watcher", "no-list-after-compaction")
    assert (done.returncode, rules(done)) == (1, ["no-list-after-compaction"]), done.stderr


def test_no_fault_starts_during_the_warmup():
    done = run("--scenario=lost-response", "--seed=1", "--warmup=5m", "--", "sh", "-c",
               f"for key in a b c; do {ETCDCTL} put $key 1; done")
    assert (done.returncode, done.stdout) == (3, "OK\n" * 3)


def test_the_program_bypasses_a_configured_proxy():
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        settings = {"http_proxy": f"http://127.0.0.1:{proxy.getsockname()[1]}", "NO_PROXY": "example.test"}
        script = 'curl -sf -m 20 "$MARTLET_TESTBED_URL/report" && echo $no_proxy'
        done = run("--scenario=none", "--", "sh", "-c", script, env={"PATH": os.environ["PATH"]} | settings)
    assert (done.returncode, done.stdout.splitlines()[-1]) == (3, "example.test,127.0.0.1")


def test_the_seed_fixes_the_faults():
    first, again, other = (run("--seed", seed, "--", "true").report["faults"] for seed in "778")
    assert first == again != other


@pytest.mark.parametrize("flags, status", [([], 9), (["--stop"], 0)])
def test_a_program_that_fails_or_should_not_exit_fails_the_run(flags, status):
    done = run("--scenario=none", *flags, "--", "sh", "-c", f"exit {status}")
    assert (done.returncode, done.report["program_status"]) == (4, status)


@pytest.mark.parametrize("arguments", [["no-such-program"], ["--scenario=lokc", "true"],
                                       ["sh", "-c", "kill $PPID; sleep 60"], ["sh", "-c", "kill -9 $PPID"]])
def test_a_run_that_does_not_finish_leaves_no_passing_report(tmp_path, arguments):
    (tmp_path / "report.json").write_text('{"verdict":"passed"}')
    (tmp_path / "timeline.html").write_text("PASSED")
    done = run("--scenario=none", f"--out={tmp_path}", *arguments)
    assert done.returncode != 0 and "PASSED" not in done.stderr + (tmp_path / "timeline.html").read_text()
    assert json.loads((tmp_path / "report.json").read_text())["verdict"] == "incomplete"
    assert len(ElementTree.parse(tmp_path / "junit.xml").findall(".//failure")) == 1


def test_keys_stay_text_and_secrets_stay_out_of_reports(tmp_path):
    key = "</text><script>]]>&\"'\x1b[2J\ufffe"
    watch = f'{ETCDCTL} put "$KEY" "$VALUE" && exec {ETCDCTL} watch "$KEY" >/dev/null'
    done = run(scenario(tmp_path, "\ufeffauth on\r\ngrace 5s\r\nfault restore\r\n"), "--stop", "--", "sh", "-c", watch,
               env=os.environ | {"KEY": key, "VALUE": "secret-value"})
    assert done.returncode == 1, done.stderr
    shown = "</text><script>]]>&\"'\\u{1b}[2J\\u{fffe}"
    assert shown in done.stderr and shown in done.report["findings"][0]["evidence"][0]
    assert shown in ElementTree.fromstring(done.files["junit.xml"]).find(".//failure").text
    assert "<script>" not in done.files["timeline.html"] and "&lt;script&gt;" in done.files["timeline.html"]
    assert not any("secret-value" in done.files[name] for name in ("report.json", "junit.xml", "timeline.html"))


def test_a_test_steers_faults_through_the_api():
    script = f"""
        api() {{ curl -s "$MARTLET_TESTBED_URL$@"; }}
        api /faults -d 'explode'
        api /faults -d 'drop'
        {ETCDCTL} put a 1 2>/dev/null || echo '"failed"'
        api /faults/1
        {ETCDCTL} get a --print-value-only
        api /faults/2
        api /forget -X POST
        api /report
    """
    done = run("--scenario=none", "--", "sh", "-c", script)
    refused, armed, put, hit, value, unknown, _, report = map(json.loads, done.stdout.splitlines())
    assert "unknown fault `explode`" in refused["error"] and "error" in unknown
    assert (armed["hit"], put, hit["hit"], value) == (False, "failed", True, 1)
    assert (done.returncode, report["verdict"]) == (0, "passed")


@pytest.mark.parametrize("prefix, event", [("/full/", "/full/b 2"), ("/empty/", "/empty/testbed testbed")])
def test_the_last_key_is_changed_and_a_created_key_is_deleted(tmp_path, prefix, event):
    """It watches with curl, because etcdctl exits if a busy host leaves its member without a leader."""
    start, end = (base64.b64encode(key.encode()).decode() for key in (prefix, prefix[:-1] + "0"))
    request = json.dumps({"create_request": {"key": start, "range_end": end}})
    script = f"""
        export ETCDCTL_DIAL_TIMEOUT=60s ETCDCTL_COMMAND_TIMEOUT=60s
        {ETCDCTL} put /full/a 1; {ETCDCTL} put /full/b 2
        curl -s $ETCD_HOST:$ETCD_PORT/v3/kv/range -d '{{"key":"YQ=="}}' >&2
        touch "$0"
        curl -sN $ETCD_HOST:$ETCD_PORT/v3/watch -d '{request}' >>"$0" &
        curl -s "$MARTLET_TESTBED_URL/faults" -d 'stall last 1s' >&2
        curl -s "$MARTLET_TESTBED_URL/faults/1" >&2
        for _ in $(seq 300); do grep -q events "$0" && break; sleep 0.1; done
        {ETCDCTL} get --prefix /
    """
    done = run("--scenario=none", "--grace=60s", "--", "sh", "-c", script, tmp_path / "events")
    assert done.stdout.split() == ["OK", "OK", "/full/a", "1", "/full/b", "2"], done.stderr
    changed = json.loads((tmp_path / "events").read_text().splitlines()[1])["result"]["events"][0]["kv"]
    assert [base64.b64decode(changed[field]).decode() for field in ("key", "value")] == event.split()


def processes_in(folder):
    """Those whose command lines name the folder."""
    found = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            found += [file.parent.name] if str(folder).encode() in file.read_bytes() else []
        except OSError:
            continue
    return found


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_nothing_is_left_after_a_signal(tmp_path, number):
    """The program has started a daemon, and a member is frozen."""
    script = """
        setsid sh -c 'while sleep 1; do :; done' "$TMPDIR" >/dev/null 2>&1 &
        "$0" --endpoints="$ETCD_HOST:$ETCD_PORT" get a
        curl -s "$MARTLET_TESTBED_URL/faults" -d 'freeze last 5m'
        sleep 300
    """
    command = [TESTBED, "run", "--server", binary(), "--scenario=none", "--",
               "sh", "-c", "unset ETCDCTL_ENDPOINTS;" + script, ETCDCTL]
    with subprocess.Popen(command, env=os.environ | {"TMPDIR": str(tmp_path)}, stdout=subprocess.PIPE) as testbed:
        assert json.loads(testbed.stdout.readline())["hit"]
        assert len(processes_in(tmp_path)) >= 5
        testbed.send_signal(number)
        assert testbed.wait(60) == (-number if number == signal.SIGKILL else 128 + number)
    wait_until(lambda: not processes_in(tmp_path) and not list(tmp_path.iterdir()), "nothing is left")


@pytest.mark.parametrize("arguments, message", [
    (["--scenario=lokc", "true"], "cannot read the scenario lokc: No such file"),
    (["--scenario=/dev/null", "true"], "/dev/null is empty"),
    (["--ignore=watch-gap,gap", "true"], "--ignore needs rules from watch-not-resumed, "),
    (["--seed=x", "true"], '--seed needs a number, not "x"'),
    (["--grace", "5", "true"], "--grace needs a time such as 15s"),
    (["--stpo", "true"], "unknown flag --stpo"),
    (["--stop"], "no program to run"),
    (["no-such-program"], "cannot run no-such-program: No such file"),
    (["--server=false", "true"], "exited with status 1"),
    (["--out=/dev/null", "true"], "cannot write to /dev/null"),
])
def test_a_run_that_cannot_start_says_why(tmp_path, arguments, message):
    done = run(*arguments, env=os.environ | {"TMPDIR": str(tmp_path)})
    assert (done.returncode, list(tmp_path.iterdir())) == (2, []) and message in done.stderr, done.stderr


def test_an_error_in_a_scenario_names_its_line(tmp_path):
    done = run(scenario(tmp_path, "# mine\nfault reset last 2s\n", "utf-16"), sys.executable)
    assert done.returncode == 2 and "scenario.txt:2: fault reset is instantaneous" in done.stderr


def test_a_port_in_use_is_refused():
    with socket.create_server(("127.0.0.1", 0)) as taken:
        done = run(f"--port={taken.getsockname()[1]}", "true")
    assert done.returncode == 2 and "Address already in use" in done.stderr
