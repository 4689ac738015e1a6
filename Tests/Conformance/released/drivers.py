"""drivers.py NAME: starts a released program, or uses a released library as its documentation shows, for pairs.py.

Belongs here: configuration, starting over after an error that a library reports, and writing the program's copy of the
keys to the file `view`. Never here: checks, or anything that depends on the release or on its bug.
"""

import collections
import json
import logging
import os
import subprocess
import sys
import time
from collections.abc import Callable, Hashable, Iterable
from pathlib import Path
from typing import Any

ENDPOINTS = os.environ["ETCD_ENDPOINTS"]
HOST, PORT = os.environ["ETCD_HOST"], int(os.environ["ETCD_PORT"])
PREFIX, PREFIX_END = "/config/", "/config0"
PATRONI_TIMES = {"ttl": 20, "loop_wait": 2, "retry_timeout": 5}


def repeat(step: Callable[[], object], pause: float = 0.5) -> None:
    while True:
        try:
            step()
        except Exception as error:
            logging.warning("starting over after %r", error)
        time.sleep(pause)


def show(keys: dict[Any, Any]) -> None:
    def text(data: str | bytes) -> str:
        return data if isinstance(data, str) else data.decode()

    Path("view.new").write_text(json.dumps({text(key): text(value) for key, value in keys.items()}))
    os.replace("view.new", "view")


def mirror(keys: dict[bytes, bytes], changes: Iterable[tuple[bytes, bytes | None]]) -> None:
    """Shows a list, and then the result of each change. A deletion has no value."""
    show(keys)
    for key, value in changes:
        if value is None:
            keys.pop(key, None)
        else:
            keys[key] = value
        show(keys)


def etcd3_watch(client: Any) -> None:
    from etcd3 import etcdrpc, events
    # get_prefix() does not return the list's revision.
    listed = client.kvstub.Range(etcdrpc.RangeRequest(key=PREFIX.encode(), range_end=PREFIX_END.encode()), 5)
    changes, cancel = client.watch_prefix(PREFIX, start_revision=listed.header.revision + 1)
    try:
        mirror({kv.key: kv.value for kv in listed.kvs},
               ((event.key, None if isinstance(event, events.DeleteEvent) else event.value) for event in changes))
    finally:
        cancel()


def etcd3_one_client() -> None:
    import etcd3
    client = etcd3.client(HOST, PORT, timeout=5)
    repeat(lambda: etcd3_watch(client))


def etcd3_new_clients() -> None:
    import etcd3
    repeat(lambda: etcd3_watch(etcd3.client(HOST, PORT, timeout=5)))


def etcd3_py_client(**settings: object) -> Any:
    # The library dates from before Python 3.10 removed this name, and before etcd 3.4 removed /v3alpha.
    collections.Hashable = Hashable
    import etcd3
    client = etcd3.Client(HOST, PORT, **settings)
    url = client._url
    client._url = lambda *arguments, **options: url(*arguments, **options).replace("/v3alpha/", "/v3/")
    return client


def etcd3_py_watch() -> None:
    client = etcd3_py_client()

    def step() -> None:
        listed = client.range(PREFIX, prefix=True)
        changes = client.Watcher(key=PREFIX, prefix=True, start_revision=listed.header.revision + 1, max_retries=0)
        mirror({kv.key: getattr(kv, "value", None) or b"" for kv in getattr(listed, "kvs", None) or []},
               ((event.key, None if event.type.name == "DELETE" else event.value or b"") for event in changes))

    repeat(step)


def etcd3_py_lease() -> None:
    client = etcd3_py_client(timeout=3)

    def step() -> None:
        with client.Lease(ttl=10) as lease:
            client.put("/members/me", "here", lease=lease.ID)
            while lease.alive():
                time.sleep(2)

    repeat(step)


def etcd3gw_watch() -> None:
    from etcd3gw import client as connect
    from etcd3gw.utils import _decode, _encode
    client = connect(HOST, PORT)

    def step() -> None:
        # get_prefix() does not return the list's revision.
        request = {"key": _encode(PREFIX), "range_end": _encode(PREFIX_END)}
        listed = client.post(client.get_url("/kv/range"), json=request)
        changes, _ = client.watch_prefix(PREFIX, start_revision=int(listed["header"]["revision"]) + 1)
        mirror({_decode(kv["key"]): _decode(kv.get("value", "")) for kv in listed.get("kvs", [])},
               ((event["kv"]["key"], None if event.get("type") == "DELETE" else event["kv"].get("value", b""))
                for event in changes))

    repeat(step)


def etcd3gw_lease() -> None:
    import etcd3gw
    client = etcd3gw.client(HOST, PORT, timeout=3)

    def step() -> None:
        lease = client.lease(10)
        client.put("/members/me", "here", lease=lease)
        while lease.refresh() > 0:
            time.sleep(2)

    repeat(step)


def tooz_member() -> None:
    from tooz import coordination
    coordinator = coordination.get_coordinator(f"etcd3+http://{HOST}:{PORT}?timeout=10", b"me")
    coordinator.start(start_heart=True)
    coordinator.create_group(b"group").get()

    def step() -> None:
        if b"me" not in coordinator.get_members(b"group").get():
            coordinator.join_group(b"group").get()

    repeat(step, pause=2)


def patroni_config(name: str) -> dict[str, Any]:
    # With use_proxies, Patroni keeps to these endpoints, and needs no member list before it has logged in.
    etcd = {"hosts": ENDPOINTS.replace("http://", "").split(","), "use_proxies": True}
    if "ETCD_USERNAME" in os.environ:
        etcd |= {"username": os.environ["ETCD_USERNAME"], "password": os.environ["ETCD_PASSWORD"]}
    return {"scope": "db", "name": name, "etcd3": etcd}


def patroni_replica() -> None:
    """The calls that a replica's main loop makes to Patroni's etcd layer, without PostgreSQL."""
    from patroni.dcs import get_dcs
    dcs = get_dcs({**patroni_config("me"), **PATRONI_TIMES})
    load = dcs._client.get_cluster

    def load_and_show(*arguments: object) -> Any:
        try:
            nodes = load(*arguments)
        except Exception:
            Path("view").unlink(missing_ok=True)
            raise
        show({node["key"]: node["value"] for node in nodes})
        return nodes

    def step() -> None:
        dcs.get_cluster()
        dcs.touch_member({"role": "replica", "xlog_location": int(time.time())})
        dcs.watch(None, dcs.loop_wait)

    dcs._client.get_cluster = load_and_show
    repeat(step, pause=0.1)


def patroni_postgresql() -> None:
    copy = int(os.environ["MARTLET_TESTBED_COPY"])
    api, sql, here = f"127.0.0.1:{8007 + copy}", f"127.0.0.1:{5431 + copy}", Path.cwd()
    config = patroni_config(f"copy{copy}")
    config["restapi"] = {"listen": api, "connect_address": api}
    config["bootstrap"] = {"dcs": PATRONI_TIMES, "initdb": ["no-sync", "data-checksums", {"auth": "trust"}]}
    config["postgresql"] = {
        "listen": sql, "connect_address": sql, "data_dir": f"{here}/data{copy}", "pgpass": f"{here}/pgpass{copy}",
        "use_pg_rewind": True, "remove_data_directory_on_rewind_failure": True, "basebackup": {"checkpoint": "fast"},
        "parameters": {"unix_socket_directories": str(here), "fsync": "off", "dynamic_shared_memory_type": "mmap",
                       "wal_retrieve_retry_interval": "500ms"},
        "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}}}
    Path(f"patroni{copy}.yml").write_text(json.dumps(config))
    # PostgreSQL refuses to run as root.
    os.execlp("unshare", "unshare", "--map-user=nobody", "--map-group=nogroup", "--ipc",
              sys.executable, "-m", "patroni", f"patroni{copy}.yml")


def vip_manager() -> None:
    # It refuses the loopback interface. Both ends of this link are in the run's own network namespace.
    subprocess.run("ip link add vip up type veth peer name vip-peer && etcdctl put /service/db/leader other",
                   shell=True, check=True)
    os.execlp("vip-manager", "vip-manager", "--ip=192.0.2.1", "--netmask=24", "--interface=vip",
              "--trigger-key=/service/db/leader", "--trigger-value=me", f"--dcs-endpoints={ENDPOINTS}")


def etcdctl_lock_counter() -> None:
    increment = "count=$(etcdctl get /count --print-value-only) && etcdctl put /count $((count + 1))"
    repeat(lambda: subprocess.run(["etcdctl", "lock", "--ttl=10", "/lock", "--", "sh", "-c", increment]))


def etcdctl_lock_service() -> None:
    # The service holds a lock on a file while it runs.
    service = f"flock service{os.environ['MARTLET_TESTBED_COPY']} sleep infinity"
    repeat(lambda: subprocess.run(f"etcdctl lock --ttl=5 /lock {service}".split()))


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    globals()[sys.argv[1]]()
