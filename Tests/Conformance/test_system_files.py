"""test_system_files.py: the server in a minimal root file system: no /proc, no OpenSSL directory.

Belongs here: what must not depend on those files. Never here: the image itself (test_packages.py).
"""

from __future__ import annotations

import shutil
import ssl
import subprocess

import pytest
import requests

from server import Server, binary, make_certificates

pytestmark = [pytest.mark.netns, pytest.mark.martlet]


def after_mounts(script: str) -> list[str]:
    """A launcher that runs a command in a mount namespace which the script has prepared."""
    return ["unshare", "--mount", "sh", "-euc", f'{script}; exec "$@"', "sh"]


WITHOUT_PROC = after_mounts("mount -t tmpfs none /proc")


def test_flags_count_without_proc(tmp_path):
    made = make_certificates(tmp_path)
    with Server(certificates=made, start=False) as server:
        server.launcher = WITHOUT_PROC
        server.start()
        assert any(server.data_dir.iterdir())
        for path in ("health", "metrics", "debug/vars"):
            assert requests.get(f"{server.url}/{path}", verify=made.ca, timeout=30).status_code == 200
        assert "/proc is not mounted" in server.log()
        for command in (["snapshot", "save", tmp_path / "a b.db"], ["shell", "SELECT 1"]):
            subprocess.run([*WITHOUT_PROC, binary(), *command, f"--endpoints={server.url}", f"--cacert={made.ca}"],
                           check=True, timeout=60)
        assert (tmp_path / "a b.db").exists()


def test_the_ca_bundle_is_found_without_the_links_of_openssl(tmp_path):
    made = make_certificates(tmp_path)
    directory = ssl.get_default_verify_paths().openssl_cafile.rpartition("/")[0]
    (certs := tmp_path / "certs").mkdir()
    launcher = after_mounts(f"mount -t tmpfs none {directory}; mount --bind {certs} /etc/ssl/certs")

    def save(*variables: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [*launcher, "env", "-u", "SSL_CERT_FILE", "-u", "SSL_CERT_DIR", *variables, binary(), "snapshot", "save",
             tmp_path / "copy.db", f"--endpoints={server.url}"], capture_output=True, text=True, timeout=60)

    with Server(certificates=made) as server:
        assert "unable to get local issuer certificate" in save().stderr
        shutil.copy(made.ca, certs / "ca-certificates.crt")
        assert "unable to get local issuer certificate" in save(f"SSL_CERT_FILE={made.stranger_cert}").stderr
        done = save()
        assert done.returncode == 0, done.stderr
