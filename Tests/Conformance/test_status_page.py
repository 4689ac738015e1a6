"""test_status_page.py: the status page, over HTTP and, with `make browser`, in Chromium.

Belongs here: who gets it, what it leaves out, and how it looks. Never here: the findings (test_status.py).
"""

from __future__ import annotations

import json
import os
import re
from contextlib import closing
from pathlib import Path

import pytest
import requests

from auth import guarded
from browser import Browser
from cluster import Cluster, wait_until
from server import HOST, Server, free_port

pytestmark = pytest.mark.martlet

HOSTILE = "<img/src>&amp;<script>'</script>"


def get(url: str) -> requests.Response:
    return requests.get(url, timeout=30)


def test_both_ports_serve_it_without_a_login_and_it_names_no_key_or_user():
    metrics = f"http://{HOST}:{free_port()}"
    with guarded(f"--listen-metrics-urls={metrics}", "--quota-backend-bytes=3000000") as (guard, server):
        guard.make("private-user")
        for number in range(5):
            guard.root.put(b"/private-key/%d" % number, os.urandom(500_000))
        for base in server.url, metrics:
            page = get(f"{base}/")
            assert page.headers["content-type"] == "text/html; charset=utf-8"
            assert "default-src 'none'" in page.headers["content-security-policy"]
            assert re.findall(r"https?://[\w.]+", page.text) == ["http://www.w3.org"]
            text = get(f"{base}/status.json").text
            assert "quota" in [each["id"] for each in json.loads(text)["findings"]]
            assert "private" not in text
            assert requests.post(f"{base}/", timeout=30).status_code == 405


def test_a_flag_turns_it_off():
    metrics = f"http://{HOST}:{free_port()}"
    with Server(["--martlet-status-page=false", f"--listen-metrics-urls={metrics}"]) as server:
        for base in server.url, metrics:
            assert get(f"{base}/").status_code == get(f"{base}/status.json").status_code == 404


@pytest.mark.cluster
def test_one_member_shows_all_and_its_own_history():
    with Cluster(3) as cluster:
        member = cluster.members[cluster.follower()]
        for _ in range(50):
            cluster.client(member).put(b"k", b"v")

        def document() -> dict:
            return get(f"{member.url}/status.json").json()

        wait_until(lambda: [each["condition"] for each in document()["members"]] == ["up"] * 3, "all are up")
        _, rate, latency, size = wait_until(lambda: [p for p in document()["history"] if p[1]], "a sample")[0]
        assert 0 < rate <= 11 and latency > 0 and size > 0
        assert document()["viewed_from"] == member.name


@pytest.mark.target("browser")
@pytest.mark.cluster
def test_in_a_browser(tmp_path):
    """MARTLET_SCREENSHOTS names a directory for the pictures."""
    pictures = Path(os.environ.get("MARTLET_SCREENSHOTS") or tmp_path)
    pictures.mkdir(parents=True, exist_ok=True)
    with Cluster(3, start=False) as cluster, closing(Browser(tmp_path / "profile")) as browser:
        cluster.members[2].name = HOSTILE
        for member in cluster.members:
            member.initial_cluster = cluster.initial_cluster()
            member.start(wait=False)
        cluster.wait_agreed()
        own = cluster.members[0]
        cluster.hand_over(cluster.members[1])
        browser.call("Page.navigate", url=own.url)
        wait_until(lambda: "Healthy, tolerates 1 failure" in browser.text(), "the verdict")
        assert HOSTILE in browser.text() and browser.evaluate("document.images.length") == 0
        assert browser.evaluate("document.querySelectorAll('#picture line.good').length") == 6

        cluster.members[1].kill()
        wait_until(lambda: "n1 crashed" in browser.text() and "n1 is down" in browser.text(), "the failure")
        assert browser.evaluate("document.querySelectorAll('#picture line.bad').length") == 2
        assert browser.evaluate("getComputedStyle(document.querySelector('td .figure')).whiteSpace") == "nowrap"
        outage = """document.querySelector('#timeline svg[aria-label="Events of n1"] rect.bad')"""
        wait_until(lambda: browser.evaluate(f"{outage}?.getBoundingClientRect().width ?? 0") > 10, "a growing bar")
        assert "is unreachable from" in browser.evaluate(f"{outage}.textContent")
        assert browser.evaluate("document.querySelectorAll('#timeline svg').length") >= 3
        assert "Since: " in browser.text() and "ongoing" in browser.text()
        backgrounds = set()
        for width in 1100, 360:
            for scheme in "light", "dark":
                browser.view(width, scheme)
                browser.screenshot(pictures / f"{width}-{scheme}.png")
                assert browser.evaluate("document.documentElement.scrollWidth") == width
                backgrounds.add(browser.evaluate("getComputedStyle(document.body).backgroundColor"))
        assert len(backgrounds) == 2
        assert browser.errors == []
        assert set(browser.requests) - {"data:,"} == {f"{own.url}/", f"{own.url}/status.json"}

        own.pause()
        wait_until(lambda: "n0 is not responding" in browser.text(), "the banner")
        browser.screenshot(pictures / "stale.png")
        own.resume()
        wait_until(lambda: "not responding" not in browser.text(), "the banner is gone")
