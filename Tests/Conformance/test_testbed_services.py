"""test_testbed_services.py: martlet-testbed judges a program's view of the keys, its failover, and its copies.

Belongs here: --view, --values, --copies and --leads. Never here: the rules of the protocol (test_testbed.py).
"""

import csv
import shlex
import sys

import pytest

from etcdctl import TOOLS
from samples import CORRECT_SERVICES, SERVICE_SAMPLES, SERVICES, rules, run, run_service

pytestmark = pytest.mark.cluster
ETCDCTL = TOOLS / "bin/etcdctl-3.5"
# `make testbed-seeds FLAGS=--wrong` also has these, of which the storm needs a host that is not overloaded.
WRONG = [sample for sample in SERVICE_SAMPLES if sample[3] not in ("truncates", "empty-is-deleted", "no-pause")]


def scenario(folder, text):
    (folder / "scenario.txt").write_text(text)
    return str(folder / "scenario.txt")


@pytest.mark.parametrize("rule, program, name, mistake", WRONG)
def test_a_wrong_service_is_caught(rule, program, name, mistake):
    done = run_service(program, name, 1, mistake, ["--trials=1"])
    assert done.returncode == 1, done.stderr
    assert (rule, False) in [(finding["rule"], finding["suspicion"]) for finding in done.report["findings"]]
    assert "xxxxx" not in "".join(done.files.values()), "a value is in a report"


@pytest.mark.parametrize("program, name", [pair for pair in CORRECT_SERVICES if pair[1] not in ("mixed", "leaders")])
def test_a_correct_service_passes(program, name):
    done = run_service(program, name, 1, flags=["--trials=1"])
    assert (done.returncode, done.report["remarks"]) == (0, []), done.stderr
    tested = {rule for rule, _, each, _ in SERVICE_SAMPLES if each == name}
    assert {done.report["rules"][rule] for rule in tested} == {"passed"}, done.stderr


FORMATS = {
    "records": 'json.dumps([{"key": k, "value": v} for k, v in keys.items()], indent=2)',
    "JSON lines": '"\\n".join(json.dumps({"key": k, "value": v}) for k, v in keys.items())',
    "gateway": 'json.dumps({"kvs": [{"key": b64(k), "value": b64(v)} for k, v in keys.items()]})',
    "pairs": "json.dumps(sorted(keys.items()))",
    "Python": "repr({k.encode(): v.encode() for k, v in keys.items()})",
    "Python lines": '"\\n".join(f"{k.encode()} {v.encode()}" for k, v in keys.items())',
    "relative keys": '"\\n".join(f"{k[8:]}: {v}" for k, v in keys.items())',
    "assignments": '"\\r\\n".join(f"{k}={v}" for k, v in keys.items())',
    "Go": 'json.dumps([{"Key": k, "Value": v} for k, v in keys.items()])',
    "etcdctl": '"\\n".join(f"{k}\\n{v}" for k, v in keys.items())',
}
SHOW_IN_EACH_FORMAT = """
import base64, json, os, sys, urllib.request
def post(url, body):
    return json.load(urllib.request.urlopen(url, body.encode()))
def b64(text):
    return base64.b64encode(text.encode()).decode()
store, api = os.environ["ETCD_ENDPOINTS"].split(",")[0] + "/v3/kv/", os.environ["MARTLET_TESTBED_URL"]
for number, expression in enumerate(sys.argv[1:]):
    post(store + "range", json.dumps({"key": b64("/config/"), "range_end": b64("/config0")}))
    states = [{"/config/a b": f"it's {number} = {age}", "/config/a": '{"n": %d}' % number} for age in ("old", "new")]
    for keys in states:
        for key, value in keys.items():
            post(store + "put", json.dumps({"key": b64(key), "value": b64(value)}))
        post(api + "/view", eval(expression))
    keys = states[0]
    post(api + "/view", eval(expression))
    post(api + "/view", eval(expression))
    print(*(finding["evidence"][0].split('"')[1] for finding in post(api + "/verdict", "")["findings"]))
"""


def test_a_view_may_have_any_usual_format():
    """Only a view whose keys and values are understood can be found to go back."""
    done = run("--scenario=none", "--", sys.executable, "-c", SHOW_IN_EACH_FORMAT, *FORMATS.values())
    assert dict(zip(FORMATS, done.stdout.splitlines(), strict=True)) == dict.fromkeys(FORMATS, "/config/a b")
    assert rules(done) == ["view-regressed"]


def test_a_program_that_parses_values_gets_valid_ones(tmp_path):
    values = """--values=printf '{"serial": %s}' $MARTLET_TESTBED_SERIAL"""
    faults = scenario(tmp_path, "fault stall last 1s\n")
    done = run_service("cache", faults, 1, "parses-values", [values, "--grace=15s"])
    assert (done.returncode, done.report["remarks"], done.report["rules"]["stale-view"]) == (0, [], "passed")


def test_copies_of_a_cache_need_no_leader(tmp_path):
    faults = scenario(tmp_path, "grace 9s\nfault crash last 1s\n")
    done = run("--copies=2", f"--view=cat {tmp_path}/view.$MARTLET_TESTBED_COPY", f"--scenario={faults}",
               "--", sys.executable, SERVICES, "cache", tmp_path)
    assert (done.returncode, done.report["rules"]["no-leader"]) == (0, "not-exercised"), done.stderr


def test_a_key_that_the_program_has_written_keeps_its_value():
    script = "$0 put /me mine; $0 watch /me"
    done = run("--scenario=busy", "--grace=2s", "--stop", "--", "sh", "-c", script, ETCDCTL)
    assert (done.report["verdict"], done.stdout) == ("fault-missed", "OK\n"), done.stderr


def test_a_view_that_shows_nothing_does_not_pass():
    done = run_service("cache", "busy", 1, flags=["--view=echo hello", "--grace=3s"])
    assert (done.returncode, done.report["rules"]["stale-view"]) == (3, "undecided"), done.stderr
    assert "the view showed none of the keys" in done.stderr


def test_trials_are_written_in_the_format_of_the_lab(tmp_path):
    """The candidate is a daemon, which a fault has to find too."""
    daemon = shlex.join(["setsid", "--fork", sys.executable, str(SERVICES), "candidate", str(tmp_path)])
    faults = scenario(tmp_path, "grace 9s\nfault isolate\nfault pause\nfault crash\n")
    done = run("--copies=2", f"--leads=test -e {tmp_path}/leads.$MARTLET_TESTBED_COPY", f"--scenario={faults}",
               "--", "sh", "-c", f"{daemon}; exec sleep 1000")
    assert done.returncode == 0, done.stderr
    cut, stop, kill = csv.DictReader(done.files["trials.csv"].splitlines())
    assert [(row["fault"].split("_")[0], row["outcome"]) for row in (cut, stop, kill)] == [
        ("cut", "moved"), ("stop", "moved"), ("kill", "moved")]
    assert 0 < float(cut["noticed"]) < float(cut["led"])
    assert "kill" in done.files["figure.svg"]


@pytest.mark.parametrize("flags, status, message", [
    (["--leads=true"], 2, "--leads needs --copies"),
    (["--copies=9"], 2, "a number from 2 to 5"),
    (["--copies=2"], 2, "--copies needs --leads"),
    (["--copies=2", "--leads=no-such-command"], 2, "--leads cannot run"),
    (["--copies=2", "--leads=true", "sh", "-c", "exit 7", "sh"], 4, "exited with status 7"),
])
def test_a_wrong_command_line_is_explained(flags, status, message):
    done = run(*flags, "sleep", "100")
    assert (done.returncode, message in done.stderr) == (status, True), done.stderr


def test_a_daemon_that_has_exited_disappears():
    script = "pid=$(sleep 0.2 >/dev/null & echo $!); timeout 30 tail --pid=$pid -f /dev/null && echo gone"
    assert run("--scenario=none", "--", "sh", "-c", script).stdout == "gone\n"
