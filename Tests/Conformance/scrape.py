"""scrape.py: reads a server's /metrics.

Belongs here: what several test files share. Never here: tests (test_metrics.py).
"""

import requests


class Scrape:
    """The samples of one /metrics, and the types of its families."""

    def __init__(self, server):
        text = requests.get(server.url + "/metrics", timeout=20).text
        self.types, self.samples = {}, {}
        for line in text.splitlines():
            if line.startswith("# TYPE "):
                name, kind = line.split()[2:4]
                self.types[name] = kind
            elif not line.startswith("#"):
                name, value = line.rsplit(" ", 1)
                self.samples[name] = float(value)

    def __getitem__(self, name):
        return self.samples[name]

    def of(self, method, name="started_total", service="etcdserverpb.KV", kind="unary", code=""):
        code = f'grpc_code="{code}",' if code else ""
        return self.samples[f'grpc_server_{name}{{{code}grpc_method="{method}",'
                            f'grpc_service="{service}",grpc_type="{kind}"}}']
