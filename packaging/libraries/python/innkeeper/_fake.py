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
        self._source = ListSource(messages, client_id)
        self._replies: dict[str, Line] = {}  # by the serial of their question
        environment = Environment(client, self._source, self._write, self._turns, 0, 0, 0, 0, lambda *_: None)
        super().__init__(FakeRun({"channel": channel, "token": "", "fencing_token": 1, "receipts": True}, environment))

    def stop(self) -> None:
        """Vacate the channel. That also happens when the loop has handled all messages."""
        self._run.signal_stop("vacated")

    async def _write(self, write: Line) -> Line:
        if write["op"] in ("reply", "publish"):
            self.sent.append((write["name"], decode(write)))
        position = write["position"]
        if write["op"] == "reply":
            self._replies[position["question"]] = {**write, "serial": ""}
            return {"position": {"after": position["question"]}}
        return {"position": {**position, "draft": "draft"} if write["op"] == "begin" else position}

    async def _turns(self, request: Line) -> Line:
        turns = [
            {
                "question": line,
                "status": "complete" if line["serial"] in self._replies else "unanswered",
                "reply": self._replies.get(line["serial"]),
            }
            for line in self._source.select(request["names"])
            if int(line["serial"]) < int(request["before"]) and line["name"] != request["cancel"]
        ]
        return {"turns": turns[-request["limit"] :], "more": len(turns) > request["limit"]}


class FakeRun(Run):
    def ends_when_idle(self) -> bool:
        self.signal_stop("vacated")
        return True


class ListSource:
    def __init__(self, messages: Sequence[tuple[str, object]], client_id: str | None) -> None:
        common = {"type": "message", "client_id": client_id, "time_ms": round(time.time() * 1000)}
        self._lines: list[Line] = [{**common, "serial": str(i), **encode(*message)} for i, message in enumerate(messages, 1)]
        self._attached = False

    def select(self, names: Sequence[str], after: str = "") -> list[Line]:
        return [line for line in self._lines[int(after or 0) :] if not names or line["name"] in names]

    def attach(self, reader: Reader) -> None:
        self._attached = True
        for line in [*self.select(reader.names, reader.after), {"type": "live"}]:
            if self._attached:
                reader.receive(line)

    def detach(self, reader: Reader) -> None:
        self._attached = False
