"""test_shell_interrupted.py: signals to the shell, and files that appear while it writes a dump.

Belongs here: what happens during a command. Never here: results and formats (test_shell.py).
"""

import os
import pty
import select
import signal
import socket
import subprocess
import termios
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from cluster import wait_until
from server import Server, binary
from terminal import Terminal

pytestmark = pytest.mark.martlet


@pytest.fixture
def held(tmp_path):
    """The endpoint flag of a proxy, a .dump command, and an event. The download waits until the event is set."""
    released = threading.Event()

    def relay():
        with suppress(OSError), listener.accept()[0] as near, socket.create_connection((host, port)) as far:
            if any(tmp_path.iterdir()):
                released.wait()
            while data := (source := select.select([near, far], [], [])[0][0]).recv(1 << 16):
                (far if source is near else near).sendall(data)

    with ThreadPoolExecutor() as pool, Server() as server, socket.create_server(("127.0.0.1", 0)) as listener:
        host, port = server.endpoint.rpartition("/")[2].split(":")
        for _ in range(4):
            pool.submit(relay)
        yield (f"--endpoints=127.0.0.1:{listener.getsockname()[1]}",
               f".dump 127.0.0.1:{server.peer_port} {tmp_path}/out", released)
        released.set()
        listener.shutdown(socket.SHUT_RDWR)


def wait_for_download(folder):
    wait_until(lambda: list(folder.rglob("*.part")), "the download has started")


def test_a_terminated_dump_leaves_nothing(held, tmp_path):
    endpoints, dump, _ = held
    shell = subprocess.Popen([binary(), "shell", endpoints, dump])
    wait_for_download(tmp_path)
    shell.terminate()
    assert (shell.wait(60), list(tmp_path.iterdir())) == (-signal.SIGTERM, [])


@pytest.mark.parametrize("name", ["out", "out-wal"])
def test_a_dump_keeps_a_file_that_appeared(held, tmp_path, name):
    endpoints, dump, released = held
    shell = subprocess.Popen([binary(), "shell", endpoints, dump], stderr=subprocess.PIPE, text=True)
    wait_for_download(tmp_path)
    (tmp_path / name).write_text("mine")
    released.set()
    assert "exists" in shell.communicate(timeout=60)[1] and shell.returncode == 1
    assert [path.read_text() for path in tmp_path.iterdir()] == ["mine"]


def test_ctrl_c_cancels_the_download_of_a_dump(held, tmp_path):
    endpoints, dump, _ = held
    with Terminal("shell", endpoints) as terminal:
        terminal.expect("> ")
        terminal.type(dump + "\n")
        wait_for_download(tmp_path)
        wait_until(lambda: terminal.process.send_signal(signal.SIGINT) or not any(tmp_path.iterdir()), "it has ended")
        terminal.expect("canceled")


def test_sigterm_at_the_prompt_restores_the_terminal_and_spares_the_process_group(server):
    outer, inner = pty.openpty()
    settings = termios.tcgetattr(inner)
    with open(outer, "rb", 0) as screen, open(inner) as tty, \
            subprocess.Popen(["cat"], stdin=subprocess.PIPE, process_group=0) as sibling:
        shell = subprocess.Popen([binary(), "shell", f"--endpoints={server.endpoint}"], stdin=tty, stdout=tty,
                                 process_group=sibling.pid)
        while screen.read(1) != b">":
            pass
        time.sleep(1)  # The shell starts to read only after it has shown the prompt.
        os.kill(shell.pid, signal.SIGTERM)
        assert shell.wait(60) == -signal.SIGTERM
        assert termios.tcgetattr(tty) == settings
    assert sibling.returncode == 0
