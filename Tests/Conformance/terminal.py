"""terminal.py: a command of `martlet` on a pseudo-terminal, as a person sees it.

Belongs here: typing, and waiting for output. Never here: what a command has to show.
"""

from __future__ import annotations

import fcntl
import os
import pty
import select
import struct
import subprocess
import termios
import time

from server import binary


class Terminal:
    """The terminal is the command's controlling one, so Ctrl-C sends it a signal."""

    def __init__(self, *words: str, program: object = None, columns: int = 120) -> None:
        self._outer, inner = pty.openpty()
        fcntl.ioctl(inner, termios.TIOCSWINSZ, struct.pack("HHHH", 40, columns, 0, 0))
        # A test run that a script started in the background ignores SIGINT, and its children would too.
        start = ["env", "--default-signal=INT", "setsid", "--ctty"]
        self.process = subprocess.Popen([*start, str(program or binary()), *words], stdin=inner,
                                        stdout=inner, stderr=inner, env={**os.environ, "TERM": "dumb"})
        os.close(inner)
        self._unread = ""

    def type(self, text: str) -> None:
        os.write(self._outer, text.encode())

    def expect(self, text: str, seconds: float = 60) -> str:
        """Returns what was shown up to the next occurrence of a text."""
        deadline = time.monotonic() + seconds
        while text not in self._unread:
            assert select.select([self._outer], [], [], max(0, deadline - time.monotonic()))[0], self._unread
            try:
                self._unread += os.read(self._outer, 1 << 16).decode(errors="replace").replace("\r", "")
            except OSError:
                raise AssertionError(f"it has exited: {self._unread}") from None
        before, _, self._unread = self._unread.partition(text)
        return before

    def __enter__(self) -> Terminal:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self._outer)
