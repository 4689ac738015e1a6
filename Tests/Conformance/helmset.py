"""helmset.py: the chart, installed by helm on the Kubernetes of kubeset.py, whose played kubelets run its pods.

Belongs here: helm's commands, and what a kubelet does with a missing image or a service account. Never here: what
must hold afterwards (test_helm.py).
"""

from __future__ import annotations

import os
import uuid
from pathlib import Path

from kubelet import ACCOUNT, Place, give
from kubeset import API, CORE, KubernetesSet
from manifests import DEPLOY, helm
from statefulset import NAMESPACE, Pod

IMAGE = "registry.example/martlet:1"


class HelmSet(KubernetesSet):
    """Starts without a release. The kubelets can pull only IMAGE."""

    def _install(self, api: API) -> None:
        """The tests do that."""

    def helm(self, *arguments: str | Path) -> str:
        done = helm(*arguments, env=os.environ | self.api.processes.environment)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def chart(self, command: str, *options: str) -> None:
        self.helm(command, self.name, DEPLOY / "chart", f"--set=image={IMAGE},tls.secret=martlet-tls", *options)

    def _turn(self) -> dict[str, str]:
        """Also ends the containers of pods that were deleted without a grace period, as those of jobs are."""
        try:
            present = {pod["metadata"]["uid"] for pod in self.api.ask("GET", f"{CORE}/pods")["items"]}
        except OSError:
            return self.addresses
        for uid in self.jobs.keys() - present:
            self.jobs.pop(uid).remove()
        return super()._turn()

    def _keep(self, seen: dict) -> None:
        about = seen["metadata"]
        is_member = about["ownerReferences"][0]["kind"] == "StatefulSet"
        is_pulled = seen["spec"]["containers"][0]["image"] == IMAGE
        if "deletionTimestamp" in about and not (is_member and is_pulled):
            self.api.ask("DELETE", f"{CORE}/pods/{about['name']}", {"gracePeriodSeconds": 0})
        elif is_pulled:
            super()._keep(seen)

    def _with_account(self, spec: dict) -> dict[str, Path]:
        """The folders of a pod, with a token of its service account."""
        account = self._folder(f"account-{uuid.uuid4()}", {
            "token": self.api.token_of(spec["serviceAccountName"]), "namespace": NAMESPACE,
            "ca.crt": self.api.ca.read_text()})
        return self.folders | {ACCOUNT: give(account, spec)}

    def _pod(self, number: int, node: int, spec: dict) -> Pod:
        self.folders = self._with_account(spec)
        return super()._pod(number, node, spec)

    def _job_place(self, node: int, spec: dict) -> Place:
        return Place(self.network, node, NAMESPACE, self.variables, self._with_account(spec), self.secrets)
