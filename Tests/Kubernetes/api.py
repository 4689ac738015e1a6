"""api.py: JSON over HTTPS, and the node's API server, which is polled too often to start kubectl each time.

Belongs here: requests. Never here: the documented commands, which run as written (release.py).
"""

import functools
import http.client
import json
import ssl

PKI = "/etc/kubernetes/pki"


def request(tls: ssl.SSLContext, address: str, path: str, body: object = None, seconds: float = 10) -> dict:
    """Sends GET, or POST if there is a body. Every failure is an OSError."""
    connection = http.client.HTTPSConnection(address, context=tls, timeout=seconds)
    try:
        if body is None:
            connection.request("GET", path)
        else:
            connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        text = response.read()
    except http.client.HTTPException as error:
        raise OSError(repr(error)) from error
    finally:
        connection.close()
    if response.status not in (200, 201):
        raise OSError(f"{response.status} {text!r}")
    return json.loads(text)


@functools.cache
def administrator() -> ssl.SSLContext:
    tls = ssl.create_default_context(cafile=f"{PKI}/ca.crt")
    tls.load_cert_chain(f"{PKI}/apiserver-kubelet-client.crt", f"{PKI}/apiserver-kubelet-client.key")
    return tls


def kubernetes(path: str, body: object = None, seconds: float = 10) -> dict:
    return request(administrator(), "node:6443", path, body, seconds)
