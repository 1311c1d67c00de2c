"""A message as the handler sees it."""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Literal

from ._client import Line
from ._history import MAX_TURNS, History, PastMessage

Status = Literal["complete", "cancelled"]


class Message(PastMessage):
    """A message that a job has to handle. Its contents are untrusted input."""

    def __init__(
        self,
        line: Line,
        reply: Callable[["Message", str, object], Awaitable[Status]],
        history: Callable[["Message", int, bool], Awaitable[History]] | None = None,
        publish: Callable[[str, object], Awaitable[None]] | None = None,
        assignment: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(line)
        self._reply = reply
        self._history = history
        self._publish = publish
        self._key_seed: str = (assignment or {}).get("key_seed", "")
        self.channel: str = (assignment or {}).get("channel", "")
        self.attempt: int = 1
        self.repeat = False
        """An earlier job has begun this message, so its side effects may have happened. Unlike attempt, it includes deployments."""
        self.cancelled = asyncio.Event()
        """Set when the message is cancelled, deleted or erased. That also cancels an awaitable or a stream that was passed to reply()."""

    @property
    def idempotency_key(self) -> str:
        """32 hexadecimal digits for your own side effects.

        They are the same in every repeat, and differ between messages, channels, groups, apps and clusters.
        """
        if not self._key_seed:
            raise RuntimeError("the node has sent no key_seed, so idempotency keys would collide between channels; upgrade the nodes")
        return hashlib.sha256((self._key_seed + self.serial).encode()).hexdigest()[:32]

    async def publish(self, name: str, data: object = None) -> None:
        """The same as job.publish()."""
        if not self._publish:
            raise RuntimeError("the message does not come from job.messages(); in a test, use FakeJob")
        await self._publish(name, data)

    async def reply(self, name: str, data: object = None) -> Status:
        """Publish the one reply, and acknowledge the message in the same write. Code that follows may never run.

        `data` is text, bytes, a value for JSON, an async iterable of text to stream, or an awaitable of one of those.
        """
        return await self._reply(self, name, data)

    async def history(self, *, limit: int = 20, published: bool = False) -> History:
        """Return the latest turns before this message, up to 1,000.

        With `published`, the result includes the messages of job.publish().
        """
        if not 1 <= limit <= MAX_TURNS:
            raise ValueError(f"the argument limit is {limit}; it must be from 1 to {MAX_TURNS}")
        if not self._history:
            raise RuntimeError("the message does not come from job.messages(); in a test, use FakeJob")
        return await self._history(self, limit, published)

    async def published(self) -> list[PastMessage]:
        """Return what job.publish() has published for this message, also in earlier jobs, oldest first."""
        return (await self.history(limit=1, published=True)).published
