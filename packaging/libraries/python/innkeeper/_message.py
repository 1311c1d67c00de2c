"""A message as the handler sees it, and the production of its reply."""

import asyncio
import inspect
import time
from collections.abc import AsyncIterable, Awaitable, Callable
from typing import Any, Literal

from ._client import Line, cancel_all
from ._payload import decode

APPEND_INTERVAL = 0.04

Status = Literal["complete", "cancelled"]


class Message:
    """A message that a job has to handle. Its contents are untrusted input."""

    def __init__(self, line: Line, reply: Callable[["Message", str, object], Awaitable[Status]]) -> None:
        self._reply = reply
        self.name: str = line.get("name", "")
        self.data: Any = decode(line)
        """Text, bytes, or decoded JSON."""
        self.extras: dict[str, Any] = decode({"data": line.get("extras", "{}"), "encoding": "json"})
        self.serial: str = line["serial"]
        """Identifies the message in its channel. Use it as the idempotency key of your own side effects."""
        self.client_id: str | None = line.get("client_id")
        self.timestamp: int = line.get("time_ms", 0)
        """In Unix milliseconds."""
        self.attempt: int = 1
        self.cancelled = asyncio.Event()
        """Set when the user cancels the message. That also cancels an awaitable or a stream that was passed to reply()."""

    async def reply(self, name: str, data: object = None) -> Status:
        """Publish the one reply, and acknowledge the message in the same write. Code that follows may never run.

        `data` is text, bytes, a value for JSON, an async iterable of text to stream, or an awaitable of one of those.
        """
        return await self._reply(self, name, data)


async def produce(data: object, cancelled: asyncio.Event, write: Callable[[str, str], Awaitable[bool]]) -> object:
    """Return the whole reply, or None if it is cancelled. The text of a stream is written meanwhile, and again if write returns False."""
    if not inspect.isawaitable(data) and not isinstance(data, AsyncIterable):
        return data
    pieces: list[str] = []
    grown = asyncio.Event()

    async def read() -> object:
        source = await data if inspect.isawaitable(data) else data
        if not isinstance(source, AsyncIterable):
            return source
        async for piece in source:
            if not isinstance(piece, str | None):
                raise TypeError(f"a streamed reply has yielded a value of the type {type(piece).__name__}; yield only its text")
            if piece:
                pieces.append(piece)
                grown.set()
        return "".join(pieces)

    async def send() -> None:
        sent = 0
        while await grown.wait() and not reading.done():
            grown.clear()
            end, due = len(pieces), time.monotonic() + APPEND_INTERVAL
            if await write("append" if sent else "begin", "".join(pieces[sent:])):
                sent = end
            else:
                grown.set()
            await asyncio.sleep(due - time.monotonic())

    reading, sending = asyncio.create_task(read()), asyncio.create_task(send())
    tasks: list[asyncio.Task[Any]] = [reading, sending, asyncio.create_task(cancelled.wait())]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        if cancelled.is_set():
            return None
        if sending.done():
            sending.result()
        return reading.result()
    finally:
        await cancel_all(tasks)
