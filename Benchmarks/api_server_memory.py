#!/usr/bin/env python3
"""api_server_memory.py: the memory that a kube-apiserver needs for one resource at its limit on current values.

The API server stores one object, which is then copied in the store until the quota rule refuses it. A new API server
loads the copies into its watch cache, and lists them once.
"""
import argparse
import base64
import itertools
import json
import re
import subprocess
import tempfile
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

from launch.control import Control, find_tools

NAME = "copy-0000000"
SECONDS = 600
SPEC = {"containers": [{"name": name, "image": f"registry.example.com/{name}:1.0", "env": [
    {"name": f"SETTING_{number}", "value": f"the value of setting {number}"} for number in range(30)]}
    for name in ("web", "proxy")]}
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": "reports.x.example"},
    "spec": {"group": "x.example", "scope": "Namespaced", "names": {"kind": "Report", "plural": "reports"},
             "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
                 "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}}
# The path in the API, the prefix in the store, and the object.
RESOURCES: dict[str, tuple[str, str, dict[str, Any]]] = {
    "pods": ("/api/v1/pods", "pods", {"apiVersion": "v1", "kind": "Pod", "spec": SPEC}),
    "configmaps": ("/api/v1/configmaps", "configmaps",
                   {"apiVersion": "v1", "kind": "ConfigMap", "data": {"file": "x" * 20_000}}),
    "custom": ("/apis/x.example/v1/reports", "x.example/reports",
               {"apiVersion": "x.example/v1", "kind": "Report", "spec": SPEC}),
}


def call(control: Control, method: str, body: dict[str, Any]) -> Any:
    url = f"https://{control.plane.host}:{control.plane.members[1]}/v3/kv/{method}"
    data = json.dumps(body, default=lambda value: base64.b64encode(value).decode()).encode()
    with urllib.request.urlopen(url, data, SECONDS, context=control.trust) as response:
        return json.load(response)


def get(control: Control, path: str) -> bytes:
    request = urllib.request.Request(f"https://{control.plane.host}:{control.plane.api_servers[1]}{path}",
                                     headers={"Authorization": f"Bearer {control.plane.tokens['admin']}"})
    try:
        with urllib.request.urlopen(request, timeout=SECONDS, context=control.trust) as response:
            return bytes(response.read())
    except urllib.error.URLError:
        return b""


def fill(control: Control, prefix: str) -> tuple[int, int]:
    """Returns the number of objects and the size of each."""
    directory = f"/registry/{prefix}/default/".encode()
    value = base64.b64decode(call(control, "range", {"key": directory + NAME.encode()})["kvs"][0]["value"])
    for count in itertools.count(1, 40):
        names = [b"copy-%07d" % number for number in range(count, count + 40)]
        try:
            call(control, "txn", {"success": [
                {"request_put": {"key": directory + name, "value": value.replace(NAME.encode(), name)}}
                for name in names]})
        except urllib.error.HTTPError as error:
            if b"database space exceeded" not in error.read():
                raise
            break
    return count, len(value)


def memory(control: Control) -> str:
    # Pooled buffers survive one collection.
    get(control, "/debug/pprof/heap?gc=1")
    profile = get(control, "/debug/pprof/heap?gc=1&debug=1").decode()
    heap, peak = (int(re.findall(rf"# {name} = (\d+)", profile)[0]) >> 20 for name in ("HeapAlloc", "MaxRSS"))
    return f"live heap {heap} MiB, peak RSS {peak} MiB"


def measure(control: Control, resource: str, limit: str) -> None:
    path, prefix, body = RESOURCES[resource]
    control.run_members()
    control.run_api_servers()
    control.kubectl("create", "--filename=-", given=DEFINITION)
    control.kubectl("create", "serviceaccount", "default")
    control.kubectl("wait", "--for=condition=established", "--timeout=120s", "crd/reports.x.example")
    control.kubectl("create", "--filename=-", given=body | {"metadata": {"name": NAME}})
    print(f"{resource}, 1 object: {memory(control)}", flush=True)
    control.api_servers[1].kill()
    subprocess.run([control.plane.tools["martlet"], "quota", "set", "/registry/*", f"--current-bytes={limit}",
                    f"--endpoints=https://{control.plane.host}:{control.plane.members[1]}"],
                   env=control.processes.environment, check=True, stdout=subprocess.DEVNULL)
    count, size = fill(control, prefix)
    control.processes.start("api-server-full", control.plane.api_server(1))
    listed = control.processes.wait("the list", SECONDS, lambda: get(control, f"{path}?resourceVersion=0"))
    assert listed.count(b'"name":"copy-') == count
    print(f"{resource}, {count} objects of {size} bytes: {memory(control)}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("martlet", type=Path)
    parser.add_argument("kube_bin", type=Path, help="a directory with Kubernetes' binaries")
    # One for each run, because a later API server would inherit this script's peak RSS.
    parser.add_argument("resource", choices=RESOURCES)
    parser.add_argument("--current-bytes", default="256Mi")
    options = parser.parse_args()
    tools = find_tools(options.kube_bin.resolve()) | {"martlet": str(options.martlet.resolve())}
    with tempfile.TemporaryDirectory() as folder:
        control = Control(Path(folder), tools, 1)
        try:
            measure(control, options.resource, options.current_bytes)
        finally:
            control.processes.end()


if __name__ == "__main__":
    main()
