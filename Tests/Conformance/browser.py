"""browser.py: headless Chromium, driven through the DevTools protocol on a pair of pipes.

Belongs here: opening a page, running script in it, screenshots. Never here: what a page has to show.
"""

from __future__ import annotations

import base64
import json
import os
import subprocess
from pathlib import Path
from typing import Any


class Browser:
    """One tab; `errors` has what its console reported, and `requests` every URL that it asked for."""

    def __init__(self, profile: Path) -> None:
        commands, self._commands = os.pipe()
        self._responses, responses = os.pipe()
        # Chromium reads commands from descriptor 3, and writes to 4.
        script = f'exec chromium "$@" 3<&{commands} 4>&{responses}'
        self._process = subprocess.Popen(
            ["bash", "-c", script, "chromium", "--headless", "--no-sandbox", "--remote-debugging-pipe",
             "--disable-background-networking", "--no-proxy-server", "--hide-scrollbars", f"--user-data-dir={profile}"],
            pass_fds=(commands, responses), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        os.close(commands)
        os.close(responses)
        self._unread, self._count, self._session = b"", 0, {}
        self.errors: list[str] = []
        self.requests: list[str] = []
        target = self.call("Target.createTarget", url="about:blank")
        self._session = self.call("Target.attachToTarget", flatten=True, **target)
        for domain in "Runtime", "Log", "Network":
            self.call(f"{domain}.enable")

    def call(self, method: str, **parameters: object) -> dict:
        self._count += 1
        command = {"id": self._count, "method": method, "params": parameters, **self._session}
        os.write(self._commands, json.dumps(command).encode() + b"\0")
        while (message := self._next()).get("id") != self._count:
            if message.get("method") in ("Runtime.exceptionThrown", "Log.entryAdded"):
                self.errors.append(json.dumps(message["params"]))
            if message.get("method") == "Network.requestWillBeSent":
                self.requests.append(message["params"]["request"]["url"])
        assert "result" in message, message
        return message["result"]

    def _next(self) -> dict:
        while b"\0" not in self._unread:
            more = os.read(self._responses, 1 << 20)
            assert more, "the browser has exited"
            self._unread += more
        message, _, self._unread = self._unread.partition(b"\0")
        return json.loads(message)

    def view(self, width: int, scheme: str) -> None:
        """Sets the width in CSS pixels, and "light" or "dark"."""
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=400, deviceScaleFactor=1,
                  mobile=width < 600)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def evaluate(self, script: str) -> Any:
        return self.call("Runtime.evaluate", expression=script, returnByValue=True)["result"].get("value")

    def text(self) -> str:
        return self.evaluate("document.body?.innerText") or ""

    def screenshot(self, path: Path) -> None:
        path.write_bytes(base64.b64decode(self.call("Page.captureScreenshot", captureBeyondViewport=True)["data"]))

    def close(self) -> None:
        os.close(self._commands)
        os.close(self._responses)
        self._process.terminate()
        self._process.wait()
