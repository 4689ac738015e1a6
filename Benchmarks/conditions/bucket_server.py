"""bucket_server.py: a model of a distant S3 bucket, on loopback and in memory.

Belongs here: TLS, latency, idle timeouts and listings. Never here: what is measured (bucket.py).
It checks no signatures, so that it takes little CPU from the client.
"""

import bisect
import socket
import socketserver
import ssl
import threading
import time
from contextlib import suppress
from pathlib import Path
from urllib.parse import parse_qsl

from launch.certs import Authority
from launch.ports import HOST

NAME = "store"
LATENCY_SECONDS = 0.02
# Shorter than the time between two uploads, so that each of them needs a handshake.
IDLE_SECONDS = 5
PAGE_KEYS = 1000
SYSTEM_CAS = Path("/etc/ssl/certs/ca-certificates.crt")


class Connection(socketserver.BaseRequestHandler):
    server: "Bucket"

    def handle(self) -> None:
        self.request.settimeout(IDLE_SECONDS)
        time.sleep(2 * LATENCY_SECONDS)  # the round trips of TCP and TLS
        with (suppress(OSError), self.server.tls.wrap_socket(self.request, server_side=True) as peer,
              peer.makefile("rb") as stream):
            while line := stream.readline():
                method, target, _ = line.decode().split()
                length = 0
                while header := stream.readline().strip().lower():
                    if header.startswith(b"content-length:"):
                        length = int(header.partition(b":")[2])
                status, body = self.server.respond(method, target, stream.read(length))
                time.sleep(LATENCY_SECONDS)
                peer.sendall(b'HTTP/1.1 %d -\r\nETag: "1"\r\nContent-Length: %d\r\n\r\n%s' % (status, len(body), body))


class Bucket(socketserver.ThreadingTCPServer):
    """Serves until it is closed. Its clients need `variables`, which make them trust the system's CAs and its own."""

    daemon_threads = True
    request_queue_size = 256

    def __init__(self, folder: Path, objects: dict[str, bytes]) -> None:
        super().__init__((HOST, 0), Connection)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.objects, self.keys = objects, sorted(objects)
        ca = Authority(folder)
        pair = ca.issue("bucket", [HOST])
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(pair.cert, pair.key)
        trusted = folder / "trusted.pem"
        trusted.write_bytes(SYSTEM_CAS.read_bytes() + ca.cert.read_bytes())
        self.variables = {
            "AWS_ENDPOINT_URL": f"https://{HOST}:{self.server_address[1]}", "AWS_ACCESS_KEY_ID": "key",
            "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true", "SSL_CERT_FILE": str(trusted),
            "HOME": str(folder)}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def respond(self, method: str, target: str, body: bytes) -> tuple[int, bytes]:
        key, _, query = target.removeprefix(f"/{NAME}/").partition("?")
        if method == "PUT":
            if key not in self.objects:
                bisect.insort(self.keys, key)
            self.objects[key] = body
            return 200, b""
        if method != "GET":
            return 405, b""
        if query:
            return 200, f"<ListBucketResult>{self.page(dict(parse_qsl(query)))}</ListBucketResult>".encode()
        return (200, self.objects[key]) if key in self.objects else (404, b"<Error><Code>NoSuchKey</Code></Error>")

    def page(self, query: dict[str, str]) -> str:
        prefix = query.get("prefix", "")
        after = max(prefix, query.get("continuation-token") or query.get("start-after", ""))
        items: list[str] = []
        while (at := bisect.bisect_right(self.keys, after)) < len(self.keys) and self.keys[at].startswith(prefix):
            if len(items) == PAGE_KEYS:
                items.append(f"<IsTruncated>true</IsTruncated><NextContinuationToken>{after}</NextContinuationToken>")
                break
            after = self.keys[at]
            if folder := after[:after.find("/", len(prefix)) + 1]:
                items.append(f"<CommonPrefixes><Prefix>{folder}</Prefix></CommonPrefixes>")
                after = folder + "~"
            else:
                items.append(f"<Contents><Key>{after}</Key></Contents>")
        return "".join(items)
