"""s3.py: a small server for S3 that believes no request whose signature is wrong.

Belongs here: objects, uploads in parts, signatures by the published rules. Never here: what is stored (test_backup_s3.py).
Source: AWS, "Signature Calculations for the Authorization Header".

    with Bucket("key", "secret") as bucket:
        ...  # a client of bucket.url
        bucket.objects["name/of/the/object"]
"""

from __future__ import annotations

import hashlib
import hmac
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, quote, unquote, urlsplit
from xml.sax.saxutils import escape


def signature(secret: str, request: Request, fields: dict[str, str], digest: str) -> str:
    """What the header Authorization has to say, from the request as it came."""
    address = urlsplit(request.path)
    query = "&".join(f"{quote(name, safe='-_.~')}={quote(value, safe='-_.~')}"
                     for name, value in sorted(parse_qsl(address.query, keep_blank_values=True)))
    names = fields["SignedHeaders"].split(";")
    lines = [request.command, address.path, query, *(f"{name}:{request.headers[name]}" for name in names),
             "", ";".join(names), digest]
    scope = fields["Credential"].split("/", 1)[1]
    text = "\n".join(["AWS4-HMAC-SHA256", request.headers["x-amz-date"], scope,
                      hashlib.sha256("\n".join(lines).encode()).hexdigest()])
    key = f"AWS4{secret}".encode()
    for word in [*scope.split("/"), text]:
        key = hmac.new(key, word.encode(), hashlib.sha256).digest()
    return key.hex()


class Request(BaseHTTPRequestHandler):
    """One request; the server is a `Bucket`'s."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self, status: int, body: str | bytes = "", **headers: str) -> None:
        body = body.encode() if isinstance(body, str) else body
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def refuse(self, status: int, code: str) -> None:
        self.answer(status, f"<Error><Code>{code}</Code><Message>not this time</Message></Error>")

    def handle_method(self) -> None:
        bucket: Bucket = self.server.bucket
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        digest = hashlib.sha256(body).hexdigest()
        fields = dict(part.strip().split("=", 1)
                      for part in self.headers["Authorization"].removeprefix("AWS4-HMAC-SHA256 ").split(","))
        bucket.requests.append((self.command, self.path))
        bucket.headers.append(self.headers)
        if bucket.is_down:
            return self.refuse(503, "ServiceUnavailable")
        if digest != self.headers["x-amz-content-sha256"]:
            return self.refuse(400, "XAmzContentSHA256Mismatch")
        if (fields["Credential"].split("/")[0] != bucket.key
                or fields["Signature"] != signature(bucket.secret, self, fields, digest)):
            return self.refuse(403, "SignatureDoesNotMatch")
        address = urlsplit(self.path)
        name, query = address.path.lstrip("/"), dict(parse_qsl(address.query, keep_blank_values=True))
        with bucket.lock:
            self.serve(bucket, name, query, body)

    do_GET = do_PUT = do_POST = do_DELETE = handle_method

    def serve(self, bucket: Bucket, name: str, query: dict[str, str], body: bytes) -> None:
        upload = query.get("uploadId")
        step = ("begin" if "uploads" in query else f"part {query['partNumber']}" if "partNumber" in query
                else "complete" if self.command == "POST" else self.command)
        bucket.steps.append(step)
        self.wfile.write(bucket.interim)
        if bucket.faults.get(step):
            self.answer(*bucket.faults[step].pop(0))
        elif bucket.failures and self.command == "PUT":
            bucket.failures -= 1
            self.refuse(503, "SlowDown")
        elif "list-type" in query:
            self.answer(200, bucket.listing(name + query["prefix"], query))
        elif self.command == "DELETE" and not upload:
            bucket.objects.pop(name, None)
            self.answer(204)
        elif self.command == "GET":
            if name not in bucket.objects:
                return self.refuse(404, "NoSuchKey")
            if "Range" not in self.headers:
                return self.answer(200, bucket.objects[name])
            first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
            part, size = bucket.objects[name][first:last + 1], len(bucket.objects[name])
            self.answer(206, part, Content_Range=f"bytes {first}-{first + len(part) - 1}/{size}")
        elif self.command == "DELETE":
            bucket.uploads.pop(upload)
            self.answer(204)
        elif "uploads" in query:
            bucket.uploads[upload := f"upload/{len(bucket.steps)}="] = {}
            self.answer(200, f"<InitiateMultipartUploadResult><UploadId>{upload}</UploadId>"
                             "</InitiateMultipartUploadResult>")
        elif "partNumber" in query:
            bucket.uploads[upload][int(query["partNumber"])] = body
            self.answer(200, ETag=f'"{hashlib.md5(body).hexdigest()}"')
        elif upload:
            parts = bucket.uploads.pop(upload)
            assert sorted(parts) == list(range(1, len(parts) + 1)) and body.count(b"<Part>") == len(parts)
            assert all(hashlib.md5(part).hexdigest().encode() in body for part in parts.values())
            bucket.objects[name] = b"".join(parts[number] for number in sorted(parts))
            self.answer(200, '<CompleteMultipartUploadResult><ETag>"x"</ETag></CompleteMultipartUploadResult>')
        else:
            bucket.objects[name] = body
            self.answer(200, ETag='"x"')

    def log_message(self, *_: object) -> None:
        """Says nothing."""


class Bucket:
    """Everything that was stored, by bucket and name."""

    def __init__(self, key: str, secret: str, host: str = "127.0.0.1") -> None:
        self.key, self.secret = key, secret
        self.objects: dict[str, bytes] = {}
        self.uploads: dict[str, dict[int, bytes]] = {}
        self.requests: list[tuple[str, str]] = []
        self.headers: list = []  # of each request
        self.is_down = False
        self.failures = 0  # so many of the next PUTs are refused
        self.steps: list[str] = []  # of each request: "begin", "part 1", "complete", or else its method
        self.faults: dict[str, list[tuple[int, str]]] = {}  # status and body of the next responses to a step
        self.interim = b""  # sent before each response
        self.lock = threading.Lock()
        self.server = ThreadingHTTPServer((host, 0), Request)
        self.server.socket.listen(64)
        self.server.bucket = self
        self.url = f"http://{host}:{self.server.server_port}"

    def listing(self, prefix: str, query: dict[str, str]) -> str:
        """A page of ListObjectsV2 with the delimiter "/"; pages are short, so that clients have to continue."""
        names = {key[:key.find("/", len(prefix)) + 1] or key for key in map(unquote, self.objects)
                 if key.startswith(prefix)}
        after = query.get("continuation-token") or query.get("start-after", "")
        keys = sorted(key for name in names if (key := name.split("/", 1)[1]) > after)
        items = "".join(f"<CommonPrefixes><Prefix>{escape(key)}</Prefix></CommonPrefixes>" if key.endswith("/")
                        else f"<Contents><Key>{escape(key)}</Key></Contents>" for key in keys[:7])
        more = keys[7:] and f"<IsTruncated>true</IsTruncated><NextContinuationToken>{escape(keys[6])}</NextContinuationToken>"
        return f"<ListBucketResult><Prefix>{escape(query['prefix'])}</Prefix>{more or ''}{items}</ListBucketResult>"

    def __enter__(self) -> Bucket:
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.server.shutdown()
        self.server.server_close()
