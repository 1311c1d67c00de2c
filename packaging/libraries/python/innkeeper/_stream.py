"""The one connection on which all jobs of a worker receive their messages."""

import asyncio
import itertools
import json
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from ._client import RETRY_PAUSE, Client, InnkeeperError, Line, cancel_all, error_of

MAX_CHANGES = 64
LONG_ABSENCE = 60.0
"""The position of an idle channel expires harmlessly. That is reported only to a reader that has been away for this long."""
MAX_OUTAGE = 15.0
"""A job fails if it has no stream for this long, so that its channel moves and the group shows the cause."""


@dataclass(slots=True)
class Reader:
    """One attachment of a job."""

    channel: str
    names: Sequence[str]
    receive: Callable[[Line], None]
    fail: Callable[[Exception], None]
    after: str = ""
    """The last serial that it has received."""
    since: float = field(default_factory=time.monotonic)
    """When it last began to miss messages."""
    id: str = ""


class Source(Protocol):
    def attach(self, reader: Reader) -> None: ...
    def detach(self, reader: Reader) -> None: ...


class Stream:
    def __init__(self, client: Client, group: str) -> None:
        self._client = client
        self._group = group
        self._ids = itertools.count(1)
        self._readers: dict[str, Reader] = {}
        self._changed: set[str] = set()  # the IDs to attach or, if they are not among the readers, to detach
        self._troubled = False  # the next changes are retries
        self._wake = asyncio.Event()

    def attach(self, reader: Reader) -> None:
        reader.id = str(next(self._ids))
        self._readers[reader.id] = reader
        self._changed.add(reader.id)
        self._wake.set()

    def detach(self, reader: Reader) -> None:
        if self._readers.pop(reader.id, None):
            reader.since = time.monotonic()
            self._changed.add(reader.id)
            self._wake.set()

    async def run(self) -> None:
        """Connect when the first job reads, and stay connected until the task is cancelled."""
        await self._wake.wait()
        while True:
            if await self._connect(self._client.url):
                for reader in self._readers.values():
                    reader.since = time.monotonic()
            self._changed = set(self._readers)
            await asyncio.sleep(RETRY_PAUSE)

    async def _connect(self, url: str) -> bool:
        """Serve one connection, and return whether it was opened."""
        updating: list[asyncio.Task[None]] = []

        def receive(line: Line) -> None:
            if line.get("type") == "opened":
                updating.append(asyncio.create_task(self._update(url, line["session"])))
            elif line.get("type") == "closed" and "error" in line:
                raise error_of(line)
            elif line.get("type") == "erased":
                self._announce(line)
            elif reader := self._readers.get(line.get("reader", "")):
                self._dispatch(reader, line)

        try:
            await self._client.lines(url, "/jobs/stream", None, receive)
        except (InnkeeperError, ConnectionError) as error:
            self._client.report_retry(error)
            self._client.avoid(url)
            if not updating:
                self._fail_waiting(error)
        finally:
            await cancel_all(updating)
        return bool(updating)

    def _fail_waiting(self, cause: Exception) -> None:
        overdue = time.monotonic() - MAX_OUTAGE
        for reader in self._readers.values():
            if reader.since < overdue:
                reader.fail(ConnectionError(f"the worker cannot receive messages: {cause}"))

    def _announce(self, erasure: Line) -> None:
        for reader in self._readers.values():
            if erasure.get("channel") in (None, reader.channel):
                reader.receive(erasure)

    def _dispatch(self, reader: Reader, line: Line) -> None:
        if line["type"] == "detached":
            self._client.report_retry(error_of(line))
            self._troubled = True
            self.detach(reader)
            self.attach(reader)
        elif line["type"] == "refused":
            reader.fail(error_of(line))
        elif line["type"] != "expired":
            reader.receive(line)
        elif time.monotonic() - reader.since > LONG_ABSENCE:
            reader.receive({"type": "gap"})

    async def _update(self, url: str, session: str) -> None:
        """Send the changes of the readers. If the session has ended, its connection ends too, which cancels this task."""
        while True:
            while not self._changed:
                self._wake.clear()
                await self._wake.wait()
            if self._troubled:
                await asyncio.sleep(RETRY_PAUSE)
            self._troubled = False
            ids = [self._changed.pop() for _ in range(min(len(self._changed), MAX_CHANGES))]
            readers = filter(None, map(self._readers.get, ids))
            attach = [{"reader": r.id, "group": self._group, "channel": r.channel, "names": r.names, "after": r.after} for r in readers]
            body = {"session": session, "attach": attach, "detach": [one for one in ids if one not in self._readers]}
            try:
                await self._client.lines(url, "/jobs/attach", json.dumps(body).encode(), lambda _: None)
            except (InnkeeperError, ConnectionError) as error:
                self._client.report_retry(error)
                self._changed.update(ids)
                self._troubled = True
