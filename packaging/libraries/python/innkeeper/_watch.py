"""An exact copy of the set of occupied channels: a listing, followed by the events after it."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any, Literal, NoReturn

from ._client import Client, InnkeeperError, OnError, is_permanent, settle

POSITION_EXPIRED = 40011
PAGE_SIZE = 1000
WAIT = "4s"
"""Long polling reveals a frozen node sooner than the heartbeats of an event stream."""
REQUEST_TIMEOUT = 10.0
MIN_BACKOFF = 0.1
MAX_BACKOFF = 2.0


@dataclass(frozen=True)
class Change:
    type: Literal["occupied", "vacated"]
    channel: str
    seq: int
    """The seq of the event that began this occupancy."""


OnChange = Callable[[Change], object]
OnSync = Callable[[Mapping[str, int]], object]


async def watch(
    on_change: OnChange,
    *,
    prefix: str = "",
    on_sync: OnSync | None = None,
    urls: str | Sequence[str] | None = None,
    key: str | None = None,
    on_error: OnError | None = None,
) -> NoReturn:
    """Report the occupied channels, and then each change, one call at a time, until the task is cancelled.

    The callbacks may be coroutine functions, and their exceptions propagate. An unreachable cluster is retried indefinitely. If the
    cluster refuses the key, this raises InnkeeperError.

    Args:
        prefix: Only the channels that start with this text.
        on_sync: Called after all differences of a listing were reported: at the start, and after a gap or a restore. It receives a live,
            read-only mapping from each occupied channel to its seq.
        urls: Base URLs of nodes or of a load balancer. Default: INNKEEPER_URL, or http://127.0.0.1:8080.
        key: An API key, as APP.KEY:SECRET. Default: INNKEEPER_KEY.
        on_error: Receives the errors from which the library recovers. Default: the logger "innkeeper".
    """
    async with Client(urls, key, on_error) as client:
        await Watcher(client, prefix, on_change, on_sync).run()


class OutOfSyncError(Exception):
    """The position is no longer valid, so the watcher needs a new listing."""


class Watcher:
    def __init__(self, client: Client, prefix: str, on_change: OnChange, on_sync: OnSync | None) -> None:
        self._client = client
        self._prefix = prefix
        self._on_change = on_change
        self._on_sync = on_sync
        self._occupied: dict[str, int] = {}
        self._position = 0
        self._cluster = ""  # identifies the cluster that the position belongs to
        self._timeline = ""  # lets a node detect that its log has lost the position

    async def run(self) -> NoReturn:
        while True:
            try:
                await self._list()
                while True:
                    await self._follow()
            except OutOfSyncError as error:
                self._client.report_retry(ConnectionError(f"listing the occupied channels again, because {error}"))
                await asyncio.sleep(MIN_BACKOFF)

    async def _list(self) -> None:
        """Read all pages of a listing, and report how it differs from the known channels."""
        listed: dict[str, int] = {}
        cursor = self._cluster = self._timeline = ""
        while True:
            page = await self._get("/occupied", prefix=self._prefix, cursor=cursor)
            listed.update((item["channel"], item["seq"]) for item in page["channels"])
            self._position = page["as_of"]
            self._cluster = self._cluster or page.get("cluster", "")
            self._timeline = self._timeline or page.get("timeline", "")
            if not (cursor := page.get("next", "")):
                break
        for channel, seq in list(self._occupied.items()):
            if listed.get(channel) != seq:
                await self._change(Change("vacated", channel, seq))
        for channel, seq in listed.items():
            if channel not in self._occupied:
                await self._change(Change("occupied", channel, seq))
        if self._on_sync:
            await settle(self._on_sync(MappingProxyType(self._occupied)))

    async def _follow(self) -> None:
        """Wait for the next events, and apply them."""
        page = await self._get("/events", after=str(self._position), wait=WAIT)
        self._timeline = page.get("timeline", "")
        if self._position == 0 and page["first"] > 1:  # for position 0, a node starts at its oldest event instead of reporting a gap
            raise OutOfSyncError("the first events are no longer retained")
        for event in page["events"]:
            self._position = event["seq"]
            if event["type"] not in ("occupied", "vacated") or not event["channel"].startswith(self._prefix):
                continue
            since = self._occupied.get(event["channel"])
            if since != (event["ends"] if event["type"] == "vacated" else None):
                raise OutOfSyncError(f"event {event['seq']} contradicts the state of {event['channel']!r}")
            await self._change(Change(event["type"], event["channel"], since or event["seq"]))
        if len(page["events"]) < PAGE_SIZE:
            self._position = max(self._position, page["last"])

    async def _change(self, change: Change) -> None:
        if change.type == "occupied":
            self._occupied[change.channel] = change.seq
        else:
            del self._occupied[change.channel]
        await settle(self._on_change(change))

    async def _get(self, path: str, **parameters: str) -> Any:
        """Try one node after the other until a request succeeds or is refused."""
        parameters.update(cluster=self._cluster, timeline=self._timeline, limit=str(PAGE_SIZE))
        query = {name: value for name, value in parameters.items() if value}
        backoff = MIN_BACKOFF
        while True:
            try:
                return await self._client.request("GET", self._client.url, path, REQUEST_TIMEOUT, query=query)
            except (InnkeeperError, ConnectionError) as error:
                if isinstance(error, InnkeeperError) and error.code == POSITION_EXPIRED:
                    raise OutOfSyncError(str(error)) from None
                if is_permanent(error):
                    raise
                self._client.report_retry(error)
                self._client.avoid(self._client.url)
            await asyncio.sleep(backoff)
            backoff = min(2 * backoff, MAX_BACKOFF)
