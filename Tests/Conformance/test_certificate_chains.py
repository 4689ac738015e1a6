"""test_certificate_chains.py: which certificates are accepted, where Go and OpenSSL differ. It passes on etcd too.

Belongs here: the shapes of certificates and chains. Never here: files that change (test_tls_files.py).
"""

from __future__ import annotations

import itertools
import ssl
import subprocess
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPException, HTTPSConnection
from pathlib import Path

import pytest

from cluster import wait_until
from etcdctl import TOOLS
from server import HOST, READY, Server, binary, is_etcd

NAME = "/O=example/CN=store"
P256 = "ec -pkeyopt ec_paramgen_curve:P-256"
EXPIRED = "-startdate 20200101000000Z -enddate 20200201000000Z"
CA = {"basicConstraints": "critical,CA:TRUE", "keyUsage": "critical,keyCertSign,cRLSign",
      "subjectKeyIdentifier": "hash", "authorityKeyIdentifier": "none"}
LEAF = {**CA, "basicConstraints": "critical,CA:FALSE", "keyUsage": "critical,digitalSignature,keyEncipherment",
        "extendedKeyUsage": "serverAuth,clientAuth", "subjectAltName": f"IP:{HOST}"}


@dataclass(frozen=True)
class Certificate:
    cert: Path
    key: Path


class Factory:
    """Issues certificates; unless told otherwise, all with one subject and without an authority key identifier."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.numbers = folder, itertools.count()
        (folder / "index").write_text("")
        (folder / "ca.cnf").write_text(
            "[ca]\ndefault_ca=this\n[this]\ndatabase=index\nnew_certs_dir=.\ndefault_md=sha256\npolicy=any\n"
            "rand_serial=yes\nunique_subject=no\ndefault_days=30\ndefault_crl_days=30\n"
            "[any]\norganizationName=optional\ncommonName=optional\n")

    def openssl(self, line: str) -> None:
        done = subprocess.run(["openssl", *line.split()], cwd=self.folder, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr

    def leaf(self, issuer: Certificate | None, subject: str = NAME, key: str = P256, options: str = "",
             template: dict[str, str] = LEAF, **extensions: str) -> Certificate:
        """Self-signed without an issuer. An extension with an empty value is left out."""
        stem = self.folder / str(next(self.numbers))
        made = Certificate(stem.with_suffix(".pem"), stem.with_suffix(".key"))
        lines = [f"{name}={value}\n" for name, value in (template | extensions).items() if value]
        stem.with_suffix(".ext").write_text("".join(lines))
        self.openssl(f"req -new -newkey {key} -nodes -subj {subject} -keyout {made.key} -out request")
        signer = f"-cert {issuer.cert} -keyfile {issuer.key}" if issuer else f"-selfsign -keyfile {made.key}"
        extfile = f"-extfile {stem}.ext" if lines else ""
        self.openssl(f"ca -batch -notext -config ca.cnf -in request -out {made.cert} {signer} {extfile} {options}")
        return made

    def ca(self, issuer: Certificate | None = None, **more) -> Certificate:
        return self.leaf(issuer, template=CA, **more)

    def cross_sign(self, issuer: Certificate, ca: Certificate) -> Certificate:
        """Another certificate for the subject and key of a CA."""
        made = Certificate(self.folder / f"{next(self.numbers)}.pem", ca.key)
        self.openssl(f"x509 -x509toreq -in {ca.cert} -key {ca.key} -out request")
        self.openssl(f"x509 -req -in request -CA {issuer.cert} -CAkey {issuer.key} "
                     f"-extfile {ca.cert.with_suffix('.ext')} -out {made.cert}")
        return made

    def bundle(self, *parts: Certificate) -> Certificate:
        """The certificates in one file, with the key of the first."""
        path = self.folder / f"{next(self.numbers)}.pem"
        path.write_text("".join(part.cert.read_text() for part in parts))
        return Certificate(path, parts[0].key)

    def revocation_list(self, issuer: Certificate, revoked: Certificate) -> Path:
        signer = f"ca -config ca.cnf -cert {issuer.cert} -keyfile {issuer.key}"
        self.openssl(f"{signer} -revoke {revoked.cert}")
        self.openssl(f"{signer} -gencrl -out list.pem")
        self.openssl("crl -in list.pem -outform DER -out list.der")
        return self.folder / "list.der"


# Each case makes the trusted CA file and the certificate file that is presented.
Case = Callable[[Factory], tuple[Certificate, Certificate]]


def direct(ca: dict | None = None, **leaf) -> Case:
    return lambda f: (root := f.ca(**ca or {}), f.leaf(root, **leaf))


def through(root: dict | None = None, **intermediate) -> Case:
    return lambda f: (top := f.ca(**root or {}), f.bundle(f.leaf(middle := f.ca(top, **intermediate)), middle))


OTHER = {"subject": "/CN=other"}
ACCEPTED: dict[str, Case] = {
    "same subject": direct(),
    "same subject, RSA": direct({"key": "rsa:2048"}, key="rsa:2048"),
    "same subject, Ed25519": direct({"key": "ed25519"}, key="ed25519"),
    "same subject, no key identifiers": direct({"subjectKeyIdentifier": "none"}, subjectKeyIdentifier="none"),
    "same subject and key identifier": direct(
        {"subjectKeyIdentifier": "01:02"}, subjectKeyIdentifier="01:02", authorityKeyIdentifier="DER:300480020102"),
    "same subject, CA sent along": lambda f: (root := f.ca(), f.bundle(f.leaf(root), root)),
    "same subject, two CAs": lambda f: (f.bundle(f.ca(), root := f.ca()), f.leaf(root)),
    "same subject, three levels": through(),
    "same subject as the intermediate": through(OTHER),
    "intermediate with the root's subject": lambda f: (
        root := f.ca(), f.bundle(f.leaf(middle := f.ca(root), **OTHER), middle)),
    "same subject, out of order": lambda f: (
        root := f.ca(), f.bundle(f.leaf(lower := f.ca(upper := f.ca(root))), root, upper, lower)),
    "cross-signed, untrusted path first": lambda f: (
        root := f.ca(subject="/CN=new"),
        f.bundle(f.leaf(middle := f.ca(f.ca(subject="/CN=old"), **OTHER)), middle, f.cross_sign(root, middle))),
    "wrong key identifier of the intermediate": lambda f: (
        root := f.ca(subject="/CN=root"),
        f.bundle(f.leaf(middle := f.ca(root, **OTHER), authorityKeyIdentifier="DER:300480020102"), middle)),
    "only the intermediate trusted": lambda f: (middle := f.ca(f.ca(**OTHER)), f.leaf(middle, subject="/CN=leaf")),
    "only the leaf trusted": lambda f: (leaf := f.leaf(f.ca()), leaf),
    "self-signed leaf trusted": lambda f: (leaf := f.leaf(None), leaf),
    "leaf that is a CA": direct(basicConstraints="CA:TRUE"),
    "version 1 root": lambda f: (root := f.leaf(None, template={}, **OTHER), f.leaf(root)),
    "no key usages": direct(OTHER | {"keyUsage": ""}, keyUsage="", extendedKeyUsage="", basicConstraints=""),
    "key encipherment only": direct(OTHER, keyUsage="keyEncipherment"),
    "any extended key usage": direct(OTHER, extendedKeyUsage="anyExtendedKeyUsage"),
    "Netscape type for e-mail": direct(OTHER, nsCertType="email"),
    "path length in a leaf": direct(OTHER, basicConstraints="CA:FALSE,pathlen:0"),
    "URI name and no subject": direct(subject="/", subjectAltName=f"critical,URI:spiffe://example/a,IP:{HOST}"),
    "unusual host names": direct(OTHER, subjectAltName=f"DNS:a_b,DNS:*.*.example,DNS:*,IP:{HOST},IP:{HOST}"),
    "P-521 under RSA-PSS": direct(OTHER | {"key": "rsa:2048"}, key="ec -pkeyopt ec_paramgen_curve:P-521",
                                  options="-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest"),
    "root signed with SHA-1": direct(OTHER | {"options": "-md sha1"}),
    "valid until 9999": direct(OTHER, options="-enddate 99991231235959Z"),
    "unrelated certificate sent along": lambda f: (
        root := f.ca(**OTHER), f.bundle(f.leaf(root), f.ca(subject="/CN=old", options=EXPIRED))),
}
REFUSED: dict[str, Case] = {
    "forged": lambda f: (f.ca(), f.leaf(None)),
    "forged, real CA sent along": lambda f: (root := f.ca(), f.bundle(f.leaf(None), root)),
    "forged CA": lambda f: (root := f.ca(), f.bundle(f.leaf(forged := f.ca()), forged, root)),
    "forged, real intermediate sent along": lambda f: (root := f.ca(), f.bundle(f.leaf(None), f.ca(root))),
    "path too long": lambda f: (
        root := f.ca(subject="/CN=root", basicConstraints="CA:TRUE,pathlen:0"),
        f.bundle(f.leaf(middle := f.ca(root)), middle)),
    "signed by a leaf": lambda f: (root := f.ca(), f.bundle(f.leaf(leaf := f.leaf(root, keyUsage="")), leaf)),
    "signed by a version 1 leaf": lambda f: (root := f.ca(), f.bundle(f.leaf(leaf := f.leaf(root, template={})), leaf)),
    "signed by a trusted leaf": lambda f: (leaf := f.leaf(None, keyUsage=""), f.leaf(leaf)),
    "expired": direct(options=EXPIRED),
    "expired CA": direct({"options": EXPIRED}),
    "expired intermediate": through(options=EXPIRED),
    "CA that may not sign": direct({"keyUsage": "digitalSignature"}),
    "CA for another purpose": direct({"extendedKeyUsage": "codeSigning"}),
    "another purpose": direct(extendedKeyUsage="codeSigning"),
    "name outside the constraints": direct({"nameConstraints": "critical,permitted;IP:10.0.0.0/255.0.0.0"}),
    "unknown critical extension": direct(**{"1.2.3.4": "critical,ASN1:NULL"}),
    "signed with SHA-1": direct(options="-md sha1"),
}


class Secured(Server):
    scheme = "https"

    def __init__(self, own: Certificate, *flags: str) -> None:
        super().__init__([f"--cert-file={own.cert}", f"--key-file={own.key}", *flags])

    def admits(self, client: Certificate) -> bool:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_ciphers("DEFAULT:@SECLEVEL=0")
        context.load_cert_chain(client.cert, client.key)
        with closing(HTTPSConnection(self.endpoint, context=context, timeout=30)) as connection:
            try:
                connection.request("GET", "/version")
                return connection.getresponse().status == 200
            except (ssl.SSLError, ConnectionError, HTTPException):
                return False

    def is_trusted_by_command(self, ca: Certificate) -> bool:
        program = [TOOLS / "bin" / "etcdctl-3.5", "--command-timeout=2s"] if is_etcd() else [binary()]
        done = subprocess.run(
            [*program, "snapshot", "save", self.folder / "copy.db", f"--endpoints={self.url}", f"--cacert={ca.cert}"],
            capture_output=True, text=True, timeout=60)
        assert done.returncode == 0 or "handshake" in done.stderr or is_etcd(), done.stderr
        return done.returncode == 0


@pytest.fixture
def factory(tmp_path) -> Factory:
    return Factory(tmp_path)


@pytest.mark.parametrize("case", [*ACCEPTED, *REFUSED])
def test_client_certificate(factory, case):
    ca, presented = (ACCEPTED | REFUSED)[case](factory)
    with Secured(factory.leaf(None, subject="/CN=server"), f"--trusted-ca-file={ca.cert}",
                 "--client-cert-auth") as server:
        assert server.admits(presented) == (case in ACCEPTED)


# The server does not start with a certificate that is signed with SHA-1.
@pytest.mark.parametrize("case", [*ACCEPTED, *(case for case in REFUSED if case != "signed with SHA-1")])
def test_server_certificate(factory, case):
    ca, presented = (ACCEPTED | REFUSED)[case](factory)
    with Secured(presented) as server:
        assert server.is_trusted_by_command(ca) == (case in ACCEPTED)


def test_host_names_and_revocation_count_with_the_same_subject(factory):
    ca = factory.ca()
    good, revoked, elsewhere = factory.leaf(ca), factory.leaf(ca), factory.leaf(ca, subjectAltName="DNS:other.example")
    with Secured(good, f"--trusted-ca-file={ca.cert}", "--client-cert-auth",
                 f"--client-crl-file={factory.revocation_list(ca, revoked)}") as server:
        assert server.admits(good) and not server.admits(revoked)
    with Secured(elsewhere) as server:
        assert not server.is_trusted_by_command(ca)


@pytest.mark.martlet
def test_an_expired_ca_with_the_same_subject_is_named_as_the_cause(factory):
    ca = factory.ca(options=EXPIRED)
    with Secured(factory.leaf(None), f"--trusted-ca-file={ca.cert}", "--client-cert-auth") as server:
        assert not server.admits(factory.leaf(ca))
        wait_until(lambda: "certificate verify failed: certificate has expired" in server.log(), "the cause")


@pytest.mark.cluster
def test_members_connect_with_the_same_subject(factory):
    ca = factory.ca()
    with Server(name="a", start=False) as first, Server(name="b", start=False) as second:
        urls = {member: f"https://{HOST}:{member.peer_port}" for member in (first, second)}
        for member, url in urls.items():
            own = factory.leaf(ca)
            member.flags = [
                f"--listen-peer-urls={url}", f"--initial-advertise-peer-urls={url}",
                f"--initial-cluster=a={urls[first]},b={urls[second]}", f"--peer-cert-file={own.cert}",
                f"--peer-key-file={own.key}", f"--peer-trusted-ca-file={ca.cert}", "--peer-client-cert-auth"]
            member.start(wait=False)
        wait_until(lambda: READY in first.log() and READY in second.log(), "both serve")
        subprocess.run([TOOLS / "bin" / "etcdctl-3.5", f"--endpoints={first.url}", "put", "k", "v"], check=True)
