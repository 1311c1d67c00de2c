"""The turns of a conversation before a message."""

import asyncio
import itertools
import time
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, Literal

from ._client import MAX_SILENCE, RETRY_PAUSE, Client, InnkeeperError, Line, is_permanent
from ._payload import decode
from ._writer import RETRY_SLOWDOWN, RETRY_TIME

MAX_TURNS = 1000


class PastMessage:
    """The contents of a message. They are untrusted input."""

    def __init__(self, line: Line) -> None:
        self.name: str = line.get("name", "")
        self.data: Any = decode(line)
        """Text, bytes, or decoded JSON."""
        self.extras: dict[str, Any] = decode({"data": line.get("extras", "{}"), "encoding": "json"})
        self.serial: str = line["serial"]
        """Identifies the message in its channel. Use it as the idempotency key of your own side effects."""
        self.client_id: str | None = line.get("client_id")
        self.timestamp: int = line.get("time_ms", 0)
        """In Unix milliseconds."""


@dataclass(frozen=True)
class Turn:
    """An earlier message with its final reply."""

    question: PastMessage
    status: Literal["complete", "cancelled", "failed", "unanswered"]
    reply: PastMessage | None
    """The complete reply, or the partial text of a cancelled one."""


@dataclass(frozen=True)
class History:
    turns: list[Turn]
    """The earlier messages that the loop selects, oldest first."""
    more: bool
    """Older turns may exist beyond the limit."""
    expired: bool
    """The cluster has dropped older messages."""


def history_of(response: Line) -> History:
    turns = [
        Turn(PastMessage(turn["question"]), turn["status"], PastMessage(turn["reply"]) if turn.get("reply") else None)
        for turn in response["turns"]
    ]
    return History(turns, response.get("more", False), response.get("expired", False))


async def fetch_turns(client: Client, body: Line) -> Line:
    """Try one node after the other, for as long as a write is retried."""
    began = time.monotonic()
    outdated: set[str] = set()
    nodes = itertools.count(client.urls.index(client.url))
    while True:
        url = client.urls[next(nodes) % len(client.urls)]
        try:
            timeout = MAX_SILENCE + time.monotonic() - began  # a long history may need more time
            return dict(await client.request("POST", url, "/jobs/turns", timeout, body=body))
        except (InnkeeperError, ConnectionError) as error:
            if isinstance(error, InnkeeperError) and error.status == HTTPStatus.NOT_FOUND:
                if url in outdated:
                    raise RuntimeError("history() needs Innkeeper 0.8 or later; upgrade the nodes") from error
                outdated.add(url)
                continue
            elapsed = time.monotonic() - began
            if is_permanent(error) or elapsed > RETRY_TIME:
                raise
            client.report_retry(error)
            await asyncio.sleep(max(RETRY_PAUSE, elapsed / RETRY_SLOWDOWN))
