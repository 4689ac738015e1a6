"""plain.py: the steps that install and update Deploy/kubernetes/martlet.yaml with kubectl alone.

Belongs here: those steps, and the certificate that they need. Never here: the chart (chart.py).
"""

import tempfile
from pathlib import Path

from group import ReleaseGroup, Steps
from release import AGAIN, NEW, run, wait

MANIFEST = Path("/tmp/kubernetes/martlet.yaml")


def replaced(text: str, replacements: dict[str, str]) -> str:
    for old, new in replacements.items():
        assert old in text, old
        text = text.replace(old, new)
    return text


class Plain(ReleaseGroup):
    def steps(self) -> Steps:
        return self.install, self.change_the_image, self.revoke_the_role

    def install(self) -> None:
        namespace = self.release.namespace
        self._create_secret()
        self.manifest = replaced(MANIFEST.read_text(), {
            "REGISTRY/martlet:VERSION": NEW, "namespace: default": f"namespace: {namespace}",
            # All pods share one small node. Anti-affinity ignores a label that it does not have.
            "kubernetes.io/hostname": "example.com/rack", "cpu: 500m": "cpu: 20m", "memory: 1Gi": "memory: 64Mi",
        })
        self.release.kubectl("apply", "-f", "-", stdin=self.manifest)
        self.writer.connect("tls")
        self.check_image(NEW)

    def change_the_image(self) -> None:
        kept = [each for each in self.manifest.split("\n---\n") if "\nkind: Job\n" not in each]
        self.release.kubectl("apply", "-f", "-", stdin=replaced("\n---\n".join(kept), {NEW: AGAIN}))
        self.check_image(AGAIN)

    def revoke_the_role(self) -> None:
        """Members may only read their StatefulSet and addresses, and the preStop hook says so when they may not."""
        def permissions(account: str) -> set[str]:
            listed = self.release.kubectl("auth", "can-i", "--list",
                                          f"--as=system:serviceaccount:{self.release.namespace}:{account}")
            return {" ".join(line.split()) for line in listed.splitlines()}

        def hook() -> str:
            return self.release.exec("sh", "-c", "martlet leave --if-beyond 2>&1")

        assert permissions("martlet") - permissions("default") == {
            "statefulsets.apps [] [martlet] [get]", "endpointslices.discovery.k8s.io [] [] [list]"}
        assert hook() == ""
        binding = self.release.kubectl("get", "rolebinding", "martlet", "-o", "json")
        self.release.kubectl("delete", "rolebinding", "martlet")
        wait(lambda: "replica count: the API server returned status 403" in hook(), "the hook warns", 60)
        self.writer.check(3)
        self.release.kubectl("create", "-f", "-", stdin=binding)

    def _create_secret(self) -> None:
        suffix = f"{self.release.namespace}.svc"
        names = f"DNS:martlet.{suffix},DNS:*.martlet.{suffix},DNS:martlet-client.{suffix},DNS:localhost"
        with tempfile.TemporaryDirectory() as folder:
            def issue(name: str, *options: str) -> None:
                run("openssl", "req", "-x509", "-config", "/dev/null", "-newkey", "rsa:2048", "-noenc", "-subj",
                    f"/CN={name}", "-keyout", f"{folder}/{name}.key", "-out", f"{folder}/{name}.crt", *options)

            issue("ca", "-addext", "basicConstraints=critical,CA:true")
            issue("tls", "-addext", f"subjectAltName={names}", "-CA", f"{folder}/ca.crt", "-CAkey", f"{folder}/ca.key")
            self.release.kubectl("create", "secret", "generic", "martlet-tls",
                                 *(f"--from-file={folder}/{name}" for name in ("ca.crt", "tls.crt", "tls.key")))
