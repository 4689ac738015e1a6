"""test_proto.py: martlet.proto agrees with the Swift messages, and a client generated from it can call every method.

Belongs here: what that file declares, and what its comments promise. Never here: the features behind the methods.
"""

from __future__ import annotations

import importlib.util
import json
import re
import struct
import subprocess
import sys
import textwrap
import time
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Any

import grpc
import pytest
from google.protobuf.descriptor import Descriptor, FieldDescriptor, MethodDescriptor
from google.protobuf.descriptor_pb2 import FieldDescriptorProto

from auth import DENIED, READ, USER_EMPTY, guarded
from client import Client, rejected
from cluster import Cluster, wait_until
from managed_hosts import Site, application, openssl
from server import REPOSITORY, Server

pytestmark = pytest.mark.martlet

PROTO = REPOSITORY / "Documentation/reference/martlet.proto"
SOURCES = REPOSITORY / "Sources"
# Users' code depends on the names in the file, so a message or field that is renamed in Swift gets an entry here.
SWIFT_NAMES = {
    "martletpb.ScaleRequest": "DeclareMembersRequest",
    "martletpb.ScaleResponse": "DeclareMembersResponse",
    "martletpb.Member": "WireMember",
}
# The server does not decode the request, and the other two have decoding loops of their own.
WITHOUT_VISITOR = {"BundleRequest", "QueryPart", "IntegerList"}
NESTED_STRUCT = re.compile(r"^(?:package )?struct .*?^}", re.M | re.S)

Call = Callable[..., Any]


@pytest.fixture(scope="module")
def generated(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("proto")
    subprocess.run([sys.executable, "-m", "grpc_tools.protoc", "--fatal_warnings", f"-I{PROTO.parent}",
                    f"--python_out={folder}", f"--grpc_python_out={folder}", PROTO], check=True)
    return folder


def load(path: Path) -> ModuleType:
    spec = importlib.util.spec_from_file_location(path.stem, path)
    assert spec and spec.loader
    module = sys.modules[path.stem] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.fixture(scope="module")
def pb(generated: Path) -> ModuleType:
    return load(generated / "martlet_pb2.py")


@pytest.fixture(scope="module")
def methods(pb: ModuleType) -> dict[str, MethodDescriptor]:
    return {method.name: method for service in pb.DESCRIPTOR.services_by_name.values() for method in service.methods}


@pytest.fixture(scope="module")
def call(generated: Path, pb: ModuleType, methods: dict[str, MethodDescriptor]) -> Call:
    """Calls a method through its generated stub, and fails on unknown fields. A stream's messages are merged."""
    stubs = load(generated / "martlet_pb2_grpc.py")

    def call(client: Client, name: str, /, **fields: object) -> Any:
        method = methods[name]
        stub = getattr(stubs, f"{method.containing_service.name}Stub")(client.channel)
        request = getattr(pb, method.input_type.name)(**fields)
        result = getattr(stub, name)(request, metadata=client.metadata, timeout=client.seconds)
        response, *rest = result if method.server_streaming else [result]
        for part in rest:
            response.MergeFrom(part)
        size = response.ByteSize()
        response.DiscardUnknownFields()
        assert response.ByteSize() == size, f"the response of {name} has fields that {PROTO.name} lacks"
        return response

    return call


@cache
def swift_sources() -> str:
    return "".join(path.read_text() for name in ("Etcd", "Diagnostics") for path in (SOURCES / name).rglob("*.swift"))


def swift_body(name: str, scope: str) -> str:
    """The members of a type and of its extensions, without their indentation."""
    bodies = re.findall(rf"^(?:package )?(?:struct|enum|extension) {name}[: ].*?\n(.*?)^}}", scope, re.M | re.S)
    assert bodies, f"there is no Swift type {name}"
    return textwrap.dedent("".join(bodies))


def swift_name(descriptor: Any) -> str:
    return SWIFT_NAMES.get(descriptor.full_name, descriptor.name)


def folded(name: str) -> str:
    return name.replace("_", "").lower()


def swift_fields(body: str) -> Iterator[tuple[int, str, str]]:
    """Numbers, names and types; the type of an array begins with a bracket."""
    body = NESTED_STRUCT.sub("", body)
    for number, name in re.findall(r"fields\.field\(\s*(\d+),\s*&(\w+)", body):
        [kind] = re.findall(rf'^(?:[\w()]+ )*var {name}(?::| =) (?:CARecord\.(?=[A-Z]))?(\[?\w+|"")', body, re.M)
        yield int(number), folded(name), folded({'""': "String", "false": "Bool"}.get(kind, kind))


def proto_field(field: FieldDescriptor) -> tuple[int, str, str]:
    named = field.message_type or field.enum_type
    kind = swift_name(named) if named else FieldDescriptorProto.Type.Name(field.type).removeprefix("TYPE_")
    return field.number, folded(swift_name(field)), ("[" if field.is_repeated else "") + folded(kind)


def check_message(message: Descriptor, scope: str) -> None:
    body = swift_body(swift_name(message), scope)
    assert set(map(proto_field, message.fields)) == set(swift_fields(body)), f"{message.name} in {PROTO.name}"
    for enum in message.enum_types:
        cases = re.findall(r"static let (\w+) = \w+\(rawValue: (\d+)\)", swift_body(swift_name(enum), body))
        declared = {folded(value.name): value.number for value in enum.values}
        assert declared == {folded(name): int(number) for name, number in cases}, f"{enum.full_name} in {PROTO.name}"
    for nested in message.nested_types:
        check_message(nested, body)


def test_the_file_has_every_method(methods: dict[str, MethodDescriptor]) -> None:
    served = re.findall(r'"/(martletpb\.\w+)/(\w+)"', (SOURCES / "Etcd/Method.swift").read_text())
    assert {(method.containing_service.full_name, method.name) for method in methods.values()} == set(served)


def test_fields_and_enums_are_those_of_the_swift_messages(pb: ModuleType) -> None:
    for message in pb.DESCRIPTOR.message_types_by_name.values():
        if message.name not in WITHOUT_VISITOR:
            check_message(message, swift_sources())
    numbers = re.findall(r"static let (\w+) = (\d+)", swift_body("Field", swift_body("QueryPart", swift_sources())))
    assert {field.name: str(field.number) for field in pb.QueryPart.DESCRIPTOR.fields} == dict(numbers)


def test_query(call: Call, client: Client, p: bytes) -> None:
    part = call(client, "Query", sql="SELECT NULL a, -7 b, 1.5 c, 'text' d, x'00ff' e", is_local=True)
    assert part.column == list("abcde")
    assert (part.null, part.integer, part.text, part.blob) == ([0], [-7], [b"text"], [b"\0\xff"])
    assert struct.pack("Q", *part.real) == struct.pack("d", 1.5)
    client.put(p, b"value")
    rows = call(client, "Query", sql=f"SELECT json_array(key, size) FROM keys WHERE key = '{p.decode()}'").text
    assert [json.loads(row) for row in rows] == [[p.decode(), 5]]


def test_format(call: Call, empty: Client) -> None:
    state = call(empty, "Format")
    assert state.current == state.target == state.newest > 1
    assert call(empty, "Format", version=state.newest - 1).target == state.newest - 1


def test_quota(call: Call, pb: ModuleType, empty: Client) -> None:
    rule = pb.QuotaRule(prefix=b"/teams/", is_per_child=True, keys_max=5, current_bytes_max=1 << 20)
    response = call(empty, "Quota", action="SET_EXTENDED", rule=rule)
    assert (response.refusal, response.matches_nothing) == ("", True)
    empty.put(b"/teams/a/key", b"value")
    wait_until(lambda: not call(empty, "Quota").usage[0].is_counting, "the keys are counted")
    [usage] = call(empty, "Quota", accounts_max=10).usage
    assert usage.rule == rule
    assert [(account.prefix, account.keys) for account in usage.accounts] == [(b"/teams/a/", 1)]
    assert not call(empty, "Quota", action="REMOVE", rule=rule).usage


def test_changes(call: Call, client: Client, p: bytes) -> None:
    started = int(time.time())
    first, second = (client.put(p).header.revision for _ in range(2))
    last = client.delete(p).header.revision
    response = call(client, "Changes", key=p, position=first << 20, through=last)
    assert [(each.revision, each.prefix, each.created, each.changed, each.deleted) for each in response.changes] == [
        (first, p, 1, 0, 0), (second, p, 0, 1, 0), (last, p, 0, 0, 1)]
    assert started <= response.clock <= time.time()


def test_archive(call: Call, empty: Client) -> None:
    assert call(empty, "Archive", action="CHECK").checks == 1
    record = call(empty, "Archive", action="REQUEST_BASE")
    assert (record.checks, record.base_requests) == (1, 1)
    assert call(empty, "Archive", action="REGISTER_MEMBER_CHAIN") == record


def test_scale(call: Call, tmp_path: Path) -> None:
    (tmp_path / "token").write_text("0123456789abcdef" * 2)
    with Server() as server:
        command = [word for word in server.command() if "initial-cluster" not in word]
        server.command = lambda: [*command, f"--martlet-members={server.host}:{server.peer_port}",
                                  f"--martlet-join-token-file={tmp_path / 'token'}"]
        with Client(server.restart().endpoint) as client:
            assert call(client, "Scale", count=3).count == 3
            response = call(client, "Scale", count=-1)
            assert response.count == 3
            assert [(each.name, each.client_urls) for each in response.members] == [(server.name, [server.url])]
            assert call(client, "Scale").count == 0


def test_standby(call: Call, pb: ModuleType, empty: Client) -> None:
    assert not call(empty, "Standby", action="PROMOTE").is_accepted
    response = call(empty, "Standby", action="DEMOTE")
    assert (response.is_accepted, response.record.phase) == (True, pb.StandbyRecord.DEMOTED)
    assert response.header.cluster_id == empty.status().header.cluster_id
    # A member would get an error for this action.
    assert call(empty, "Standby", action="OBSOLETE").record == response.record


@pytest.mark.cluster
def test_report(call: Call) -> None:
    with Cluster(2) as cluster:
        ids = [cluster.member_id(member) for member in cluster.members]
        reports = wait_until(lambda: len(found := call(cluster.client(0), "Report").reports) == 2 and found,
                             "both members report")
        assert [report.id for report in reports] == ids
        assert [link.member for report in reports for link in report.links] == ids[::-1]
        assert [Path(report.data_directory) for report in reports] == [each.data_dir for each in cluster.members]


@pytest.mark.cluster
@pytest.mark.netns
def test_ca(call: Call, pb: ModuleType, managed: Site) -> None:
    [member] = managed.cluster(1)
    folder = managed.folder / "shop"
    member.run("ca", "issue", "shop", f"--out={folder}")
    member.run("ca", "issue", "till", f"--out={managed.folder}/till")
    with member.client() as client:
        assert [host.name for host in call(client, "CA").record.hosts] == [member.name]
    openssl("req", "-new", "-key", folder / "client.key", "-subj", "/CN=root", "-outform", "DER",
            "-out", folder / "der", "-addext", f"subjectAltName=IP:{member.address}",
            "-addext", "extendedKeyUsage=serverAuth")
    fields = {"signing_request": (folder / "der").read_bytes(), "seconds": 10**8, "now": 1}
    with member.client(application(folder)) as client:
        # The member refuses as lagging until it has read the record with the new application.
        response = wait_until(lambda: not (found := call(client, "CA", action="RENEW", name="shop", **fields))
                              .is_transient and found, "the renewal")
        for action in pb.CARequest.Action.keys():
            for name in "root", "till", member.name:
                with pytest.raises(grpc.RpcError, match="administrator's certificate"):
                    call(client, "CA", action=action, name=name, **fields)
    assert not response.record.hosts and not response.record.clients
    (folder / "renewed").write_text(response.certificate)
    text = openssl("x509", "-in", folder / "renewed", "-text")
    assert re.search("Subject: .*CN ?= ?shop", text) and "Server Authentication" not in text
    assert member.address not in text


def test_config(call: Call, start: Callable[..., tuple[Server, Client]]) -> None:
    _, client = start()
    change = {"id": 7, "values": [{"name": "quota-backend-bytes", "text": "1Gi", "number": 1}]}
    record = call(client, "Config", action="PROPOSE", change=change).record
    assert (record.last_change, record.values[0].number) == (7, 1 << 30)
    # A client cannot claim to be the administrator, nor respond for a member.
    change = {"id": 8, "generation": 1, "backup": {"values": [{"name": "backup-keep", "text": "1"}]}}
    assert "only from flags" in call(client, "Config", action="PROPOSE", change=change, is_verified=True).refusal
    assert call(client, "Config", action="RESPOND", change=change).refusal


def test_bundle(call: Call, start: Callable[..., tuple[Server, Client]]) -> None:
    bundle = call(start("--max-txn-ops=77")[1], "Bundle")
    assert "--max-txn-ops=77" in bundle.settings
    assert "\netcd_server_has_leader 1\n" in bundle.metrics
    assert any("ready to serve" in line for line in bundle.events)


def test_permissions_are_as_the_comments_say(call: Call, methods: dict[str, MethodDescriptor]) -> None:
    needs_root = set(re.findall(r"Needs the role root.*?rpc (\w+)", PROTO.read_text(), re.S))
    assert methods.keys() - needs_root == {"Report", "Changes", "CA"}
    with guarded() as (users, _):
        reader = users.make("reader", (READ, b"allowed"))
        for name in needs_root:
            with rejected(*DENIED):
                call(reader, name)
        assert call(users.root, "Query", sql="SELECT 1").integer == [1]
        assert call(reader, "Changes", key=b"allowed").revision == 1
        with rejected(*DENIED):
            call(reader, "Changes", key=b"other")
        assert len(call(users.nobody, "Report").reports) == 1
    with guarded("--martlet-status-page=false") as (users, _):
        assert len(call(users.make("reader"), "Report").reports) == 1
        with rejected(*USER_EMPTY):
            call(users.nobody, "Report")
