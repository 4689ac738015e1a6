"""channel.py: gRPC calls on raw HTTP/2, with the pace of reading and writing in the caller's hands.

Belongs here: flow control, message framing, statuses, detecting a hang. Never here: what a message means.
A gRPC library reads ahead and hides partial messages. A channel does nothing unless it is pumped, so a client stalls
by sleeping: with a small window the server runs out of flow control credit, and with a large one the socket fills up.
"""

from __future__ import annotations

import socket
import ssl
import struct
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from urllib.parse import unquote

import grpc

from greedy.fields import Abridger
from raw_http2 import ACK, DATA, END_STREAM, GOAWAY, HEADERS, PING, RST_STREAM, SETTINGS, Connection

HANG_SECONDS = 60.0
WINDOW_UPDATE, INITIAL_WINDOW_SIZE = 8, 4
DEFAULT_WINDOW, FRAME_BYTES_MAX = 65_535, 16_384
WHOLE_MESSAGE_BYTES_MAX = 32 << 20  # larger ones are abridged
CODES = {code.value[0]: code.name for code in grpc.StatusCode}
# How gRPC clients report RST_STREAM; the other codes become INTERNAL.
RESET_CODES = {7: "UNAVAILABLE", 8: "CANCELLED", 11: "RESOURCE_EXHAUSTED"}


class CallError(Exception):
    """The server refused or canceled a call, or the connection broke."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(f"{code}: {text}")
        self.code, self.text = code, text


class Hang(Exception):
    """A call got neither a byte nor an error for HANG_SECONDS."""


@dataclass
class Call:
    path: str
    stream: int
    send_window: int
    on_message: Callable[[memoryview], None]
    outgoing: memoryview
    half_close: bool
    incoming: bytearray = field(default_factory=bytearray)
    abridger: Abridger | None = None
    unacknowledged: int = 0
    is_done: bool = False
    error: CallError | None = None


def framed(message: bytes) -> bytes:
    return struct.pack(">BI", 0, len(message)) + message


class Channel(Connection):
    """One connection, for one thread at a time. `rate` limits reading, in bytes per second."""

    def __init__(self, host: str, port: int, window: int = 4 << 20, tls: ssl.SSLContext | None = None) -> None:
        try:
            super().__init__(host, port, HANG_SECONDS, tls)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.send(SETTINGS, payload=struct.pack(">HI", INITIAL_WINDOW_SIZE, window))
            self.send(WINDOW_UPDATE, payload=struct.pack(">I", (1 << 30) - DEFAULT_WINDOW))
        except OSError as error:
            raise CallError("UNAVAILABLE", f"cannot connect: {error.strerror}") from None
        self.window = window
        self.rate: float | None = None
        self.calls: dict[int, Call] = {}
        self._sending: dict[int, Call] = {}
        self._buffer = bytearray()
        self._unacknowledged = 0
        self._send_window = self._initial_send_window = DEFAULT_WINDOW
        self._progress = time.monotonic()

    def start(self, path: str, body: bytes | memoryview, on_message: Callable[[memoryview], None] = lambda _: None,
              half_close: bool = True) -> Call:
        """Begins a call with `body`, which consists of framed messages. Pumping sends it."""
        call = Call(path, self.next_stream, self._initial_send_window, on_message, memoryview(body), half_close)
        self.calls[call.stream] = self._sending[call.stream] = call
        try:
            self.open_stream(path)
        except OSError:
            self._fail_all()
        return call

    def send_more(self, call: Call, body: bytes) -> None:
        """Queues further messages of a stream that has sent all earlier ones, unless it has ended."""
        if not call.is_done:
            call.outgoing, self._sending[call.stream] = memoryview(body), call

    def unary(self, path: str, message: bytes, hang_seconds: float = HANG_SECONDS) -> memoryview:
        responses: list[memoryview] = []
        call = self.start(path, framed(message), responses.append)
        self.pump(lambda: call.is_done, hang_seconds=hang_seconds)
        if call.error:
            raise call.error
        return responses[0]

    def pump(self, until: Callable[[], bool] = lambda: False, seconds: float = float("inf"),
             hang_seconds: float = HANG_SECONDS) -> None:
        """Sends and receives until the condition holds, all calls are done, or the time is over."""
        self._progress = time.monotonic()
        deadline = self._progress + seconds
        while self.calls and not until() and (now := time.monotonic()) < deadline:
            if now - self._progress > hang_seconds:
                raise Hang(", ".join(sorted({call.path for call in self.calls.values()})))
            try:
                self._flush()
                self._receive(min(deadline - now, 1.0))
            except TimeoutError:
                raise Hang("the server does not read from the connection") from None
            except OSError:
                self._fail_all()

    def _flush(self) -> None:
        for call in list(self._sending.values()):
            frames: list[bytes | memoryview] = []
            while (size := min(len(call.outgoing), call.send_window, self._send_window, FRAME_BYTES_MAX)) > 0:
                part, call.outgoing = call.outgoing[:size], call.outgoing[size:]
                flags = END_STREAM if call.half_close and not call.outgoing else 0
                frames += struct.pack(">IBI", size << 8 | DATA, flags, call.stream), part
                call.send_window -= size
                self._send_window -= size
            if frames:
                self.socket.sendall(b"".join(frames))
                self._progress = time.monotonic()
            if not call.outgoing:
                del self._sending[call.stream]
            if self._send_window <= 0:
                return

    def _receive(self, seconds: float) -> None:
        self.socket.settimeout(seconds)
        try:
            data = self.socket.recv(FRAME_BYTES_MAX if self.rate else 1 << 18)
        except TimeoutError:
            return
        finally:
            self.socket.settimeout(HANG_SECONDS)
        if not data:
            raise ConnectionResetError
        buffer, offset = self._buffer, 0
        buffer += data
        while len(buffer) - offset >= 9:
            head, flags, stream = struct.unpack_from(">IBI", buffer, offset)
            end = offset + 9 + (head >> 8)
            if end > len(buffer):
                break
            self._dispatch(head & 0xFF, flags, stream, buffer[offset + 9:end])
            offset = end
        del buffer[:offset]
        if self.rate:
            time.sleep(len(data) / self.rate)

    def _dispatch(self, kind: int, flags: int, stream: int, payload: bytearray) -> None:
        call = self.calls.get(stream)
        if call:
            self._progress = time.monotonic()
        if kind == DATA:
            self._unacknowledged = self._acknowledge(0, self._unacknowledged + len(payload), 1 << 30)
            if call:
                call.unacknowledged = self._acknowledge(stream, call.unacknowledged + len(payload), self.window)
                self._deliver(call, payload)
        elif kind == HEADERS:
            headers = dict(self.decoder.decode(bytes(payload)))
            if call and flags & END_STREAM:
                code = CODES[int(headers.get("grpc-status", 2))]
                self._finish(call, None if code == "OK" else CallError(code, unquote(headers.get("grpc-message", ""))))
        elif kind == RST_STREAM and call:
            reason = int.from_bytes(payload, "big")
            self._finish(call, CallError(RESET_CODES.get(reason, "INTERNAL"), f"RST_STREAM with code {reason}"))
        elif kind == WINDOW_UPDATE and call:
            call.send_window += int.from_bytes(payload, "big")
        elif kind == WINDOW_UPDATE and not stream:
            self._send_window += int.from_bytes(payload, "big")
        elif kind == SETTINGS and not flags & ACK:
            size = dict(struct.iter_unpack(">HI", payload)).get(INITIAL_WINDOW_SIZE, self._initial_send_window)
            for other in self.calls.values():
                other.send_window += size - self._initial_send_window
            self._initial_send_window = size
            self.send(SETTINGS, ACK)
        elif kind == PING and not flags & ACK:
            self.send(PING, ACK, payload=bytes(payload))
        elif kind == GOAWAY:
            last = int.from_bytes(payload[:4], "big")
            for other in [other for other in self.calls.values() if other.stream > last]:
                self._finish(other, CallError("UNAVAILABLE", f"GOAWAY {payload[8:].decode(errors='replace')}"))

    def _acknowledge(self, stream: int, consumed: int, window: int) -> int:
        """Returns flow control credit once half of the window is used; the result is what remains owed."""
        if consumed < window // 2:
            return consumed
        self.send(WINDOW_UPDATE, 0, stream, struct.pack(">I", consumed))
        return 0

    @staticmethod
    def _deliver(call: Call, payload: bytearray) -> None:
        call.incoming += payload
        while True:
            if abridger := call.abridger:
                abridger.consume(call.incoming)
                if abridger.missing:
                    return
                call.abridger = None
                call.on_message(memoryview(abridger.message))
            if len(call.incoming) < 5:
                return
            length = int.from_bytes(call.incoming[1:5], "big")
            if length > WHOLE_MESSAGE_BYTES_MAX:
                call.abridger = Abridger(length)
                del call.incoming[:5]
            elif len(call.incoming) >= 5 + length:
                whole, call.incoming = call.incoming, call.incoming[5 + length:]
                call.on_message(memoryview(whole)[5:5 + length])
            else:
                return

    def _finish(self, call: Call, error: CallError | None) -> None:
        call.is_done, call.error = True, error
        call.incoming = bytearray()
        del self.calls[call.stream]
        self._sending.pop(call.stream, None)

    def _fail_all(self) -> None:
        for call in list(self.calls.values()):
            self._finish(call, CallError("UNAVAILABLE", "the connection was closed"))
