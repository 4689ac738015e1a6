"""dpkg_root.py: a throw-away root file system in which the real dpkg installs and removes packages.

It lies in memory, in a mount namespace of its own. /usr is an overlay of this machine's; /etc and /var are new. There
is no systemd, so `Service` executes what a unit says. Needs real root, because packages create users.
Belongs here: the root, and commands in it. Never here: what must hold (test_dpkg.py).
"""

from __future__ import annotations

import re
import shlex
import subprocess
from pathlib import Path

from launch.flags import as_variables, member_flags
from server import HOST, Server, binary

PATH = "PATH=/usr/sbin:/usr/bin"
# Arguments: an empty folder, a folder that appears as /debs, and the server. It waits until its input is closed.
PREPARE = r"""
mount -t tmpfs -o mode=755 tmpfs "$1"
cd "$1"
mkdir -p usr .upper .work dev proc debs run tmp srv etc/systemd/system var/log var/lib/dpkg/info var/lib/dpkg/updates
chmod 1777 tmp
mount -t overlay -o "lowerdir=/usr,upperdir=$1/.upper,workdir=$1/.work" overlay usr
for each in bin sbin lib lib64; do ln -s usr/$each $each; done
rm -f usr/bin/etcd usr/sbin/policy-rc.d usr/lib/systemd/system/etcd.service
mount --rbind /dev dev
mount --rbind /proc proc
mount --bind -o ro "$2" debs
# A debug build loads Swift's libraries from the toolchain.
for each in $(ldd "$3" | sed -n 's,.*=> \(/.*\)/libswiftCore.*,\1,p'); do
  mkdir -p ".$each"
  mount --bind -o ro "$each" ".$each"
done
cp -a /etc/alternatives /etc/pam.d /etc/security /etc/login.defs etc
echo root:x:0:0::/:/bin/sh >etc/passwd
printf 'root:x:0:\nnogroup:x:65534:\n' >etc/group
: >var/lib/dpkg/status
echo ready
exec cat
"""


class Root:
    def __init__(self, folder: Path, debs: Path) -> None:
        folder.mkdir()
        self.holder = subprocess.Popen(["unshare", "--mount", "--propagation=private", "sh", "-euc", PREPARE, "sh",
                                        folder, debs, binary()], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                       text=True)
        assert self.holder.stdout.readline() == "ready\n", "the root file system could not be mounted"
        self.launcher = ["nsenter", f"--target={self.holder.pid}", "--mount", "chroot", str(folder), "env", "-i", PATH]

    def run(self, script: str, succeeds: bool = True) -> str:
        """What a shell prints in the root, errors included."""
        done = subprocess.run([*self.launcher, "sh", "-euc", script], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=120)
        assert (done.returncode == 0) == succeeds, f"{script}\n{done.stdout}"
        return done.stdout

    def install(self, *packages: str) -> str:
        """The database knows none of the libraries in /usr, so dependencies are not checked."""
        return self.run("dpkg --force-depends --force-confold -i " + " ".join(f"/debs/{p}_*.deb" for p in packages))

    def close(self) -> None:
        self.holder.communicate()


class Service(Server):
    """The ExecStart= and Environment= of the installed etcd.service, as the user etcd, on ports of its own."""

    def __init__(self, root: Root) -> None:
        self.root = root
        super().__init__(start=False)

    def command(self) -> list[str]:
        unit = self.root.run("cat /lib/systemd/system/etcd.service; cat /etc/systemd/system/etcd.service.d/* || true")
        for name in re.findall(r"^StateDirectory=(.*)", unit, re.M):
            self.root.run(f"install -d -o etcd -g etcd /var/lib/{name}")
        variables = [word for line in re.findall(r"^Environment=(.*)", unit, re.M) for word in shlex.split(line)]
        peer = f"http://{HOST}:{self.peer_port}"
        flags = member_flags("box", None, self.url, peer, cluster=f"box={peer}")
        variables += [f"{name}={value}" for name, value in as_variables(flags).items()]
        start = re.findall(r"^ExecStart=(.*)", unit, re.M)[-1]
        return [*self.root.launcher, *variables, "setpriv", "--reuid=etcd", "--regid=etcd", "--clear-groups",
                "--pdeathsig=KILL", "sh", "-c", f"exec {start}"]
