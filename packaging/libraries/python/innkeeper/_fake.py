"""A job for unit tests. It runs the real loop, with lists in place of a cluster."""

import time
from collections.abc import Sequence
from typing import Any

from ._client import Client, Line
from ._job import Environment, Job, Run
from ._payload import decode, encode
from ._stream import Reader


class FakeJob(Job):
    """A job for the unit tests of a handler. Its loop yields the messages, which are pairs of a name and data."""

    def __init__(self, messages: Sequence[tuple[str, object]] = (), *, channel: str = "test", client_id: str | None = None) -> None:
        self.sent: list[tuple[str, Any]] = []
        """What the handler has replied and published. A streamed reply appears once, with its whole text."""
        client = Client("http://fake.invalid", "fake.key:secret", None)
        environment = Environment(client, ListSource(messages, client_id), self._write, 0, 0, 0, lambda *_: None)
        super().__init__(FakeRun({"channel": channel, "token": "", "fencing_token": 1, "receipts": True}, environment))

    def stop(self) -> None:
        """Vacate the channel. That also happens when the loop has handled all messages."""
        self._run.signal_stop("vacated")

    async def _write(self, write: Line) -> Line:
        if write["op"] in ("reply", "publish"):
            self.sent.append((write["name"], decode(write)))
        return {"position": write["position"]}


class FakeRun(Run):
    def ends_when_idle(self) -> bool:
        self.signal_stop("vacated")
        return True


class ListSource:
    def __init__(self, messages: Sequence[tuple[str, object]], client_id: str | None) -> None:
        common = {"type": "message", "client_id": client_id, "time_ms": round(time.time() * 1000)}
        self._lines: list[Line] = [{**common, "serial": str(i), **encode(*message)} for i, message in enumerate(messages, 1)]
        self._attached = False

    def attach(self, reader: Reader) -> None:
        self._attached = True
        selected = [line for line in self._lines[int(reader.after or 0) :] if not reader.names or line["name"] in reader.names]
        for line in [*selected, {"type": "live"}]:
            if self._attached:
                reader.receive(line)

    def detach(self, reader: Reader) -> None:
        self._attached = False
