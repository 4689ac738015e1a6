"""test_address_families.py: listening on hosts that have addresses of only one IP family.

Belongs here: wildcard and loopback listen URLs in network namespaces. Never here: Unix sockets (test_sockets.py).
"""

from __future__ import annotations

import subprocess

import pytest

from server import Server, free_port

pytestmark = pytest.mark.netns

INTERFACE = "ip link set lo up; ip link add eth0 type veth peer name eth1"
IPV4 = "ip addr add 198.18.0.2/24 dev eth0; ip link set eth0 up; ip link set eth1 up"
DISABLE = "echo 1 > /proc/sys/net/ipv6/conf/{}/disable_ipv6"
NETWORKS = {
    "no IPv6 address": f"{INTERFACE}; {DISABLE.format('eth0')}; {DISABLE.format('eth1')}; {IPV4}",
    "IPv6 disabled": f"{INTERFACE}; {DISABLE.format('all')}; {IPV4}",
    "no IPv4 address": f"{INTERFACE}; ip addr add fd00::2/64 dev eth0 nodad; ip link set eth0 up; ip link set eth1 up",
}


@pytest.mark.parametrize(("network", "host", "reached_at"), [
    ("no IPv6 address", "0.0.0.0", ["198.18.0.2", "127.0.0.1", "[::1]"]),
    ("no IPv6 address", "[::]", ["198.18.0.2", "[::1]"]),
    ("no IPv6 address", "[::1]", ["[::1]"]),
    ("no IPv6 address", "localhost", ["127.0.0.1"]),
    ("IPv6 disabled", "0.0.0.0", ["198.18.0.2", "127.0.0.1"]),
    ("IPv6 disabled", "[::]", ["198.18.0.2"]),
    ("IPv6 disabled", "localhost", ["127.0.0.1"]),
    ("no IPv4 address", "0.0.0.0", ["[fd00::2]", "127.0.0.1"]),
    ("no IPv4 address", "127.0.0.1", ["127.0.0.1"]),
    ("no IPv4 address", "localhost", ["127.0.0.1"]),
])
def test_client_peer_and_metrics_ports_open(network, host, reached_at):
    with Server(start=False) as server:
        metrics_port = free_port()
        ports = {"client": server.port, "peer": server.peer_port, "metrics": metrics_port}
        server.flags = [f"--listen-{kind}-urls=http://{host}:{port}" for kind, port in ports.items()]
        server.launcher = ["unshare", "--net", "sh", "-euc", f'{NETWORKS[network]}; exec "$@"', "sh"]
        server.start()
        inside = ["nsenter", f"--net=/proc/{server.pid}/ns/net"]
        for address in reached_at:
            for port in (server.port, metrics_port):
                health = subprocess.run(
                    [*inside, "curl", "-sSg", "--noproxy", "*", f"http://{address}:{port}/health"],
                    capture_output=True, text=True, timeout=30)
                assert '"health":"true"' in health.stdout, health.stderr
            subprocess.run(
                [*inside, "bash", "-c", f": <>/dev/tcp/{address.strip('[]')}/{server.peer_port}"],
                check=True, timeout=30)
