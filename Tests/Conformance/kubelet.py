"""kubelet.py: runs the containers of a manifest as Kubernetes does, on network namespaces of this machine.

What a container sees is what the manifest says: its user, a root file system that it can't write to, volumes, secrets,
variables, its host name, the service account, and the cluster's DNS. Belongs here: one container, its hook and probes.
Never here: who decides which containers there are (statefulset.py).
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
import time
import urllib.request
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from launch.network import Network
from server import binary

ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
# Makes the root file system of a container: nothing but what is mounted can be written to.
CONTAINER = r"""
root=$1 name=$2 program=$3
shift 3
hostname "$name"
mount -t tmpfs tmpfs "$root"
for each in bin lib lib32 lib64 libx32 opt sbin usr; do
  if [ -L "/$each" ]; then cp -P "/$each" "$root"
  elif [ -d "/$each" ]; then mkdir "$root/$each"; mount --bind -o ro "/$each" "$root/$each"
  fi
done
mkdir "$root/dev" "$root/proc" "$root/etc" "$root/tmp" "$root/image"
mount --rbind /dev "$root/dev"
mount --rbind /proc "$root/proc"
touch "$root/image/martlet"
mount --bind -o ro "$program" "$root/image/martlet"
ln -s martlet "$root/image/etcd"
while [ "$1" != -- ]; do
  if [ -d "$1" ]; then mkdir -p "$root$2"; else install -D /dev/null "$root$2"; fi
  mount --bind "$1" "$root$2"
  shift 2
done
shift
mount -o remount,ro "$root"
exec chroot "$root" "$@"
"""


def _ids() -> int:
    """How many users there are: in a user namespace of as_root.sh only one."""
    return int(Path("/proc/self/uid_map").read_text().split()[2])


@dataclass
class Place:
    """Where a container runs: its machine, and what the cluster gives to all that run in it."""

    network: Network
    node: int
    namespace: str
    variables: dict[str, str] = field(default_factory=dict)
    folders: dict[str, Path] = field(default_factory=dict)  # at which path inside is which folder
    secrets: dict[str, Path] = field(default_factory=dict)


class Container:
    """The only container of a pod; `volumes` has the folders of its claims, and of its machine."""

    def __init__(self, pod: dict, name: str, place: Place, volumes: dict[str, Path] | None = None) -> None:
        self.pod, self.name, self.place = pod, name, place
        self.spec, = pod["containers"]
        self.user = {"runAsGroup": 0, "fsGroup": 0} | pod["securityContext"] | self.spec["securityContext"]
        self.folder = Path(tempfile.mkdtemp(prefix=f"{name}-"))
        (self.folder / "root").mkdir()
        self.log_path = self.folder / "log"
        self.process: subprocess.Popen[bytes] | None = None
        self.starts = 0
        self.folders = place.folders | self._mounts(volumes or {})
        self.variables = place.variables | self._settings()

    @property
    def host(self) -> str:
        return self.place.network.host(self.place.node)

    @property
    def running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    # -- what the manifest says --------------------------------------------------------------------

    def _mounts(self, claims: dict[str, Path]) -> dict[str, Path]:
        """Kubernetes adds one for the service account, which the place has for all."""
        secrets = {volume["name"]: self.place.secrets.get(volume["secret"]["secretName"])
                   for volume in self.pod.get("volumes", ()) if "secret" in volume}
        empty = {volume["name"]: self.folder / volume["name"]
                 for volume in self.pod.get("volumes", ()) if "emptyDir" in volume}
        for folder in empty.values():
            folder.mkdir()
            folder.chmod(0o777)
        return {mount["mountPath"]: (secrets | empty | claims)[mount["name"]] for mount in self.spec["volumeMounts"]
                if mount["mountPath"] != ACCOUNT}

    def _settings(self) -> dict[str, str]:
        known: dict[str, str] = {}
        fields = {"metadata.name": self.name, "metadata.namespace": self.place.namespace}
        for each in self.spec.get("env", ()):
            known[each["name"]] = (fields[each["valueFrom"]["fieldRef"]["fieldPath"]] if "valueFrom" in each
                                   else self._expanded(each["value"], known))
        return known

    @staticmethod
    def _expanded(text: str, known: dict[str, str]) -> str:
        return re.sub(r"\$\((\w+)\)", lambda name: known.get(name[1], name[0]), text)

    # -- life --------------------------------------------------------------------------------------

    def command(self) -> list[str]:
        """From here into the container, as its user. The server keeps the process id."""
        mounts = [str(word) for path, folder in self.folders.items() for word in (folder, path)]
        confine = ["setpriv", "--pdeathsig=KILL", "--no-new-privs"]
        if _ids() > self.user["runAsUser"] > 0:
            confine += [f"--reuid={self.user['runAsUser']}", f"--regid={self.user['runAsGroup']}",
                        f"--groups={self.user['fsGroup']}", "--inh-caps=-all", "--bounding-set=-all"]
        words = self.spec.get("command", ["martlet"]) + self.spec.get("args", [])
        return [*self.place.network.launcher(self.place.node), "unshare", "--uts", "sh", "-euc", CONTAINER, "sh",
                str(self.folder / "root"), self.name, str(binary()), *mounts, "--", *confine, *self._environment(),
                *(self._expanded(word, self.variables) for word in words)]

    def _environment(self) -> list[str]:
        """A command that gives the one after it the container's variables, and nobody else's."""
        variables = [f"{name}={value}" for name, value in self.variables.items()]
        return ["env", "-i", "PATH=/image:/bin", f"HOSTNAME={self.name}", *variables]

    def start(self) -> None:
        """To be called by a thread that outlives the container: the kernel ends it with that thread."""
        self.starts += 1
        with open(self.log_path, "ab") as log:
            log.write(f"--- start {self.starts}\n".encode())
            log.flush()
            self.process = subprocess.Popen(self.command(), stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def inside(self, *command: str) -> list[str]:
        """The command as `kubectl exec` runs it."""
        enter = ["nsenter", f"--target={self.process.pid}", "--mount", "--uts", "--net", "--root", "--wd"]
        if _ids() > self.user["runAsUser"] > 0:
            enter += [f"--setuid={self.user['runAsUser']}", f"--setgid={self.user['runAsGroup']}"]
        return [*enter, *self._environment(), *command]

    def run_hook(self, seconds: float) -> None:
        """preStop, inside; what it says goes into the log, with its end."""
        hook = self.spec.get("lifecycle", {}).get("preStop")
        if not hook or not self.running:
            return
        began = time.monotonic()
        with open(self.log_path, "ab") as log:
            ended: object = "killed, for it took too long"
            with suppress(subprocess.TimeoutExpired):
                command = self.inside(*hook["exec"]["command"])
                done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, timeout=seconds)
                ended = done.returncode
            log.write(f"--- hook: {ended} after {time.monotonic() - began:.1f} s\n".encode())

    def terminate(self) -> None:
        """The hook, SIGTERM, and SIGKILL when the time of grace is over."""
        end = time.monotonic() + self.pod.get("terminationGracePeriodSeconds", 30)
        self.run_hook(end - time.monotonic())
        if self.running:
            self.process.terminate()
            with suppress(subprocess.TimeoutExpired):
                self.process.wait(max(end - time.monotonic(), 2))
        self.kill()

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def answers(self, probe: str) -> bool:
        """Whether this probe passes; it comes from the container's own machine, which no cut keeps apart."""
        wanted = self.spec[probe]
        ports = {port["name"]: port["containerPort"] for port in self.spec["ports"]}
        url = f"http://{self.host}:{ports[wanted['httpGet']['port']]}{wanted['httpGet']['path']}"
        try:
            with urllib.request.urlopen(url, timeout=wanted.get("timeoutSeconds", 1)) as reply:
                return reply.status < 400
        except OSError:
            return False

    def log(self) -> str:
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""

    def remove(self) -> None:
        self.kill()
        shutil.rmtree(self.folder, ignore_errors=True)


def give(folder: Path, pod: dict) -> Path:
    """A volume or secret as the pod's users find it: theirs by the group."""
    group = pod["securityContext"]["fsGroup"]
    if _ids() > group:
        for each in [folder, *folder.iterdir()]:
            os.chown(each, -1, group)
            each.chmod(0o2775 if each.is_dir() else 0o440)
    return folder
