"""timing.py: the steps with a time limit, which run only the new image.

Belongs here: how long pods take to become ready and to stop. Never here: other procedures (chart.py).
"""

import time
from datetime import datetime

from group import ReleaseGroup, Steps, TooSlow
from release import NEW, is_ready, wait

# From the container's start, by the kubelet's timestamps, which are whole seconds.
READY_SECONDS = 3
UNINSTALL_SECONDS = 20


def started_at(pod: dict) -> float:
    return datetime.fromisoformat(pod["status"]["containerStatuses"][0]["state"]["running"]["startedAt"]).timestamp()


def ready_at(pod: dict) -> float:
    ready, = (each for each in pod["status"]["conditions"] if each["type"] == "Ready")
    return datetime.fromisoformat(ready["lastTransitionTime"]).timestamp()


def limit(what: str, times: list[float], seconds: float) -> None:
    print(f"  {what} after {', '.join(f'{each:.0f}' for each in times)} s")
    if max(times) > seconds:
        raise TooSlow(f"the limit is {seconds} s")


class Timing(ReleaseGroup):
    def steps(self) -> Steps:
        return self.bootstrap, self.recreate_pods, self.uninstall

    def bootstrap(self) -> None:
        self.release.install(NEW)
        self.writer.connect()
        self.writer.check(3)
        pods = self.release.pods().values()
        limit("once all pods ran, they were ready", [max(map(ready_at, pods)) - max(map(started_at, pods))],
              READY_SECONDS)

    def recreate_pods(self) -> None:
        """Each gets a new address, while DNS still has the old one in its cache."""
        times = [self._recreate(f"martlet-{ordinal}") for ordinal in (0, 1, 2, 1)]
        limit("recreated pods were ready", times, READY_SECONDS)

    def uninstall(self) -> None:
        start = time.monotonic()
        self.release.helm("uninstall", "martlet")
        wait(lambda: not self.release.pods(), "the pods are gone")
        limit("the pods were gone", [time.monotonic() - start], UNINSTALL_SECONDS)

    def _recreate(self, name: str) -> float:
        self.release.delete_pod(name)
        wait(lambda: any(is_ready(pod) for each, pod in self.release.pods().items() if each == name), "it is ready")
        pod = self.release.pods()[name]
        self.writer.check(3)
        return ready_at(pod) - started_at(pod)
