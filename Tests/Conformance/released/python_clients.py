"""python_clients.py: small programs that use Python's etcd libraries as their documentation shows.

    python_clients.py etcd3|aetcd|etcd3gw watch
    python_clients.py aetcd read

Each starts over whenever the library raises an error or ends an iterator, so a finding is about the library or its
defaults. The libraries take one endpoint, and each runs in its own environment of tools.sh.
"""

import asyncio
import os
import sys
import time
import traceback

HOST, PORT = os.environ["ETCD_HOST"], int(os.environ["ETCD_PORT"])
USER, PASSWORD = os.environ.get("ETCD_USERNAME"), os.environ.get("ETCD_PASSWORD")


def etcd3_steps():
    import etcd3
    client = etcd3.client(HOST, PORT)

    def watch():
        revision = client.get_prefix_response("/config/").header.revision
        events, _ = client.watch_prefix("/config/", start_revision=revision + 1)
        list(events)

    return {"watch": watch}


def aetcd_steps():
    import aetcd
    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    client = aetcd.Client(HOST, PORT, username=USER, password=PASSWORD)

    async def watch():
        revision = (await client.get_prefix(b"/config/")).header.revision
        async for _ in await client.watch_prefix(b"/config/", start_revision=revision + 1):
            pass

    return {"watch": lambda: loop.run_until_complete(watch()),
            "read": lambda: loop.run_until_complete(client.get(b"/config/a"))}


def etcd3gw_steps():
    import etcd3gw
    client = etcd3gw.client(HOST, PORT, api_path="/v3/")

    def watch():
        # Its lists have no revision, so the watch comes first.
        events, cancel = client.watch_prefix("/config/")
        try:
            client.get_prefix("/config/")
            list(events)
        finally:
            cancel()

    return {"watch": watch}


if __name__ == "__main__":
    step = {"etcd3": etcd3_steps, "aetcd": aetcd_steps, "etcd3gw": etcd3gw_steps}[sys.argv[1]]()[sys.argv[2]]
    while True:
        try:
            step()
        except Exception:
            traceback.print_exc(limit=0)
        time.sleep(0.2)
