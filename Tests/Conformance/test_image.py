"""test_image.py: the container image, built from the binary under test, unpacked and run without a container engine.

Belongs here: what the image contains, and that it serves as Docker and as kubeadm start it. Never here: the chart
(test_helm.py), the Debian packages (test_dpkg.py).
"""

from __future__ import annotations

import json
import os
import platform
import ssl
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from cluster import wait_until
from etcdctl import TOOLS
from launch.certs import Authority
from launch.network import Network
from manifests import KUBERNETES, objects
from server import HOST, REPOSITORY, binary

pytestmark = [pytest.mark.martlet, pytest.mark.netns]
PACKAGING = REPOSITORY / "Packaging"
HAS_USERS = int(Path("/proc/self/uid_map").read_text().split()[2]) > 1
# Arguments: the root, pairs of a folder and its mount point, "--", options of unshare, the command.
ENTER = r"""
root=$1
shift
mount --bind "$root" "$root"
mkdir -p "$root/dev" "$root/proc"
mount --rbind /dev "$root/dev"
mount --rbind /proc "$root/proc"
while [ "$1" != -- ]; do
  mkdir -p "$root$2"
  mount --bind "$1" "$root$2"
  shift 2
done
shift
exec unshare --root="$root" "$@"
"""


@dataclass
class Image:
    file: Path
    about: dict
    root: Path


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory) -> Image:
    folder = tmp_path_factory.mktemp("image")
    subprocess.run([PACKAGING / "image.sh", binary(), folder], check=True,
                   env=os.environ | {"MARTLET_IMAGE_DEBS": str(TOOLS / "debs/bookworm")})
    file, = folder.glob("*.tar")
    (folder / "root").mkdir()
    with tarfile.open(file) as archive:
        listed, = json.load(archive.extractfile("manifest.json"))
        about = json.load(archive.extractfile(listed["Config"]))
        owners = "--same-owner" if HAS_USERS else "--no-same-owner"
        subprocess.run(["tar", "-xzp", "--numeric-owner", owners, "-C", folder / "root"], check=True,
                       input=archive.extractfile(listed["Layers"][0]).read())
    return Image(file, about, folder / "root")


class Machine:
    """A network namespace whose interface has no IPv6 address, as in Docker and on IPv4-only Kubernetes."""

    def __init__(self, image: Image, network: Network, folder: Path) -> None:
        self.image, self.config, self.log = image, image.about["config"], folder / "log"
        self.launcher, self.host = network.launcher(node := network.add()), network.host(node)
        subprocess.run([*self.launcher, "sh", "-c", "f=/proc/sys/net/ipv6/conf/eth0/disable_ipv6; "
                        "[ ! -e $f ] || echo 1 >$f"], check=True)
        self.mounts: dict[str, Path] = {}
        self.user = self.config["User"]

    def inside(self, *command: str) -> list[str]:
        """The command line that runs a command in the container."""
        mounts = [str(word) for path, folder in self.mounts.items() for word in (folder, path)]
        user = [] if self.user == "0" else [f"--setuid={self.user}", f"--setgid={self.user}"]
        return ["setpriv", "--pdeathsig=KILL", *self.launcher, "sh", "-euc", ENTER, "sh", str(self.image.root), *mounts,
                "--", f"--wd={self.config['WorkingDir']}", *user, "/bin/env", "-i", *self.config["Env"], *command]

    def execute(self, *command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.inside(*command), capture_output=True, text=True, timeout=60)

    @contextmanager
    def running(self, *command: str) -> Iterator[None]:
        """Returns once the image's health check passes."""
        with self.log.open("w") as log:
            process = subprocess.Popen(self.inside(*command), stdout=log, stderr=log)

        def is_healthy() -> bool:
            assert process.poll() is None, self.log.read_text()
            return self.execute(*self.config["Healthcheck"]["Test"][1:]).returncode == 0
        try:
            wait_until(is_healthy, "the health check passes")
            yield
        finally:
            process.kill()
            process.wait()
            print(self.log.read_text())


@pytest.fixture
def machine(image: Image, tmp_path: Path) -> Iterator[Machine]:
    network = Network()
    try:
        yield Machine(image, network, tmp_path)
    finally:
        network.close()


def new_volume(machine: Machine, folder: Path) -> None:
    """Docker gives a new volume the owner and the mode of its mount point in the image."""
    path, = machine.config["Volumes"]
    subprocess.run(["cp", "-a", f"{machine.image.root}{path}", folder], check=True)
    machine.mounts[path] = folder


def test_the_entry_point_serves_without_an_ipv6_address(machine: Machine, tmp_path: Path):
    new_volume(machine, tmp_path / "volume")
    put = "etcdctl", f"--endpoints={machine.host}:2379", "--command-timeout=2s", "put", "k", "v"
    with machine.running(*machine.config["Entrypoint"]):
        assert machine.execute("etcdctl", "put", "k", "v").stdout == "OK\n"
        assert machine.execute(*put).returncode != 0
    with machine.running("ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379", *machine.config["Entrypoint"]):
        done = machine.execute(*put)
        assert done.stdout == "OK\n", done.stderr


@pytest.mark.skipif(not HAS_USERS, reason="a user namespace of as_root.sh has only one user")
def test_a_volume_of_the_unprivileged_user_works_as_root_and_as_that_user_again(machine: Machine, tmp_path: Path):
    new_volume(machine, tmp_path / "volume")
    users = ["65532", machine.config["User"], "65532"]
    for number, machine.user in enumerate(users):
        with machine.running(*machine.config["Entrypoint"], f"--listen-client-urls=http://{HOST}:2379"):
            assert machine.execute("etcdctl", "put", f"k{number}", "v").stdout == "OK\n"
            assert len(machine.execute("etcdctl", "get", "k", "--prefix", "--keys-only").stdout.split()) == number + 1


def test_the_manifest_of_kubeadm_needs_only_another_image(machine: Machine, tmp_path: Path):
    """It names no user, and its keys and its data directory are for root alone."""
    pki, data, authority = tmp_path / "pki", tmp_path / "etcd", Authority(tmp_path)
    data.mkdir(mode=0o700)
    for name in "server", "peer", "client":
        pair = authority.issue(name, [machine.host, HOST, "localhost"]).copy_to(pki)
        pair.cert.rename(pair.cert.with_suffix(".crt"))
        pair.key.chmod(0o600)
    (pki / "ca.crt").write_bytes(authority.cert.read_bytes())
    inside = "/etc/kubernetes/pki/etcd"
    machine.mounts = {"/var/lib/etcd": data, inside: pki}
    pod, = objects((KUBERNETES / "etcd.yaml").read_text().replace("10.0.0.1", machine.host))
    # What kubeadm 1.34 passes in addition.
    more = "--feature-gates=InitialCorruptCheck=true", "--snapshot-count=10000"
    with machine.running(*pod["spec"]["containers"][0]["command"], *more):
        done = machine.execute("etcdctl", f"--endpoints=https://{HOST}:2379", f"--cacert={inside}/ca.crt",
                               f"--cert={inside}/client.crt", f"--key={inside}/client.key", "put", "k", "v")
        assert done.stdout == "OK\n", done.stderr
    assert list(data.iterdir()), "the flag wins over the image's ETCD_DATA_DIR"
    assert "overrides it" not in machine.log.read_text()


def test_openssl_finds_the_public_cas(image: Image):
    bundle = image.root / "etc/ssl/certs/ca-certificates.crt"
    trusted = ssl.create_default_context(cafile=bundle).get_ca_certs()
    assert len(trusted) > 100 and "Amazon Root CA 1" in str(trusted)
    directory = subprocess.run(["/usr/bin/openssl", "version", "-d"], capture_output=True, text=True, check=True)
    assert Path(f"{image.root}{directory.stdout.split(chr(34))[1]}/cert.pem").samefile(bundle)


def test_the_testbed_runs_in_the_image(machine: Machine):
    script = ('curl -sd "latency 50ms" $MARTLET_TESTBED_URL/faults >&2; '
              "etcdctl --dial-timeout=30s --command-timeout=30s put k v")
    done = machine.execute("martlet-testbed", "run", "--scenario=none", "--tls", "--", "sh", "-c", script)
    assert (done.returncode, done.stdout) == (0, "OK\n"), done.stderr


def test_the_lab_runs_in_the_image(machine: Machine):
    done = machine.execute("martlet-lab", "/usr/share/martlet/lab/experiments/sites.txt", "--trials", "2",
                           "--out", "/tmp/sites.lab")
    assert done.returncode == 0 and "latency@west" in done.stdout, done.stderr


def test_the_image_has_the_programs_of_the_bootstrap_job(machine: Machine):
    done = machine.execute("sh", "-euc", "seq 0 1 | sed s/1/2/ | grep 2 | cat; sleep 0; curl --version")
    assert done.stdout.startswith("2\ncurl ") and " https " in done.stdout, done.stderr


def test_the_image_names_the_architecture_of_its_binary(image: Image, tmp_path: Path):
    built = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]
    assert image.about["architecture"] == built and image.file.name.endswith(f"-{built}.tar")

    def named(machine: int) -> str:
        (tmp_path / "header").write_bytes(b"\x7fELF".ljust(18, b"\0") + machine.to_bytes(2, "little"))
        script = f'. "{PACKAGING}/common.sh"; architecture "$2/header"'
        return subprocess.run(["bash", "-c", script, "bash", binary(), tmp_path], capture_output=True, text=True).stdout
    assert [named(62), named(183), named(3)] == ["amd64\n", "arm64\n", ""]
