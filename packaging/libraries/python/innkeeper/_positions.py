"""What a receiver remembers about each channel. The Node library uses the same keys and positions."""

import asyncio
import base64
import concurrent.futures
import contextlib
import hashlib
import re
import threading
from collections import OrderedDict
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any, Protocol

MAX_ORIGINS = 8
STATE_TYPES = ("occupied", "vacated")


@dataclass(frozen=True)
class Event:
    """An event in the innkeeper format."""

    id: str
    type: str
    """Such as occupied, vacated or gap. Ignore types that you do not recognize."""
    channel: str
    """Empty in limit events, and in gaps in state events."""
    seq: int | None
    fields: Mapping[str, Any]
    """The whole JSON object, with the fields that depend on the type."""

    @property
    def left_ms(self) -> int | None:
        """When the last subscriber of a vacated event, or the user of a member_removed event, left, in Unix milliseconds.

        It is None in reconciled events.
        """
        return self.fields.get("left_ms")

    @property
    def reason(self) -> str | None:
        """With `left_ms`: goodbye, connection_lost, disconnected, proxy_restart, node_shutdown, node_failure, cluster_outage or unknown.

        Later versions may add others. A gap can have a reason too, such as restore.
        """
        return self.fields.get("reason")


class Positions(Protocol):
    """Stores how far the events of each app, rule and channel have been handled.

    The argument `key` of `receive` also needs a method `scan(prefix)`, which returns or yields a pair of key and position for each key that
    starts with the prefix. It may be asynchronous.
    """

    async def update(self, key: str, handle: Callable[..., Awaitable[str]], /) -> object:
        """Call `handle` with the key's position, if it has one, and store the result. Let the exceptions of `handle` propagate.

        A store that several processes share must lock the key meanwhile, as SELECT ... FOR UPDATE does. If it passes its
        transaction as a second argument, so does `receive` to the event handler.
        """


class MemoryPositions:
    """Keeps the most recently updated positions in memory, and prefers those of occupied channels."""

    def __init__(self, limit: int = 100_000) -> None:
        self._occupied: OrderedDict[str, str] = OrderedDict()
        self._others: OrderedDict[str, str] = OrderedDict()
        self._limit = limit
        self._lock = threading.Lock()

    async def update(self, key: str, handle: Callable[[str | None], Awaitable[str]], /) -> None:
        with self._lock:
            previous = self._occupied.get(key, self._others.get(key))
        position = await handle(previous)
        with self._lock:
            self._occupied.pop(key, None)
            self._others.pop(key, None)
            if len(self._occupied) + len(self._others) >= max(self._limit, 1):
                (self._others or self._occupied).popitem(last=False)
            (self._occupied if Position.parse(position).occupancy else self._others)[key] = position

    async def scan(self, prefix: str, /) -> list[tuple[str, str]]:
        with self._lock:
            return [item for part in (self._occupied, self._others) for item in part.items() if item[0].startswith(prefix)]


def digest(channel: str) -> str:
    """Return the end of a channel's key. Names can be long, and can contain NUL."""
    return hashlib.sha256(channel.encode()).hexdigest()


def place_of(event_id: str) -> tuple[str, tuple[int, ...]] | None:
    """Return an event's origin and its rank in the channel's order, if it has one. Only ranks with the same origin are comparable."""
    if state := re.fullmatch(r"([0-9A-Za-z]{1,8})-(\d+)", event_id):
        return state[1], (int(state[2]),)
    if message := re.fullmatch(r"(\d{14})-(\d{3})@\S*:(\d+)", event_id):
        return "@", tuple(map(int, message.groups()))
    return None


@dataclass(frozen=True)
class Occupancy:
    channel: str
    seq: int
    since_ms: int


@dataclass(frozen=True)
class Position:
    ids: tuple[str, ...] = ()
    """The latest event ID of each origin, newest first, because a batch can span a restart or a restore."""
    floor: int | None = None
    """Set if the channel's state is known. A listing has replaced the events up to this seq."""
    occupancy: Occupancy | None = None

    @staticmethod
    def parse(text: str | None) -> "Position":
        ids = tuple(filter(place_of, (text or "").split()))
        state = re.match(r"=(\d+)(?:,(\d+),(\d+),(\S+))? ", text or "")
        if not state:
            return Position(ids)
        floor, seq, since_ms, name = state.groups()
        return Position(ids, int(floor), Occupancy(base64.b64decode(name).decode(), int(seq), int(since_ms)) if name else None)

    def __str__(self) -> str:
        """Return the text to store."""
        if self.floor is None:
            return " ".join(self.ids)
        state = f"={self.floor}"
        if self.occupancy:
            state += f",{self.occupancy.seq},{self.occupancy.since_ms},{base64.b64encode(self.occupancy.channel.encode()).decode()}"
        return " ".join([state, *self.ids])

    def latest(self) -> tuple[str, int]:
        """Return the timeline and the seq of the last event, or an empty timeline."""
        place = place_of(self.ids[0]) if self.ids else None
        return (place[0], place[1][0]) if place else ("", 0)

    def with_latest(self, event_id: str) -> tuple[str, ...]:
        place = place_of(event_id)
        others = [other for other in self.ids if place and (last := place_of(other)) and last[0] != place[0]]
        return (event_id, *others)[:MAX_ORIGINS]

    def advance(self, event: Event, reconciles: bool) -> "Position | None":
        """Return the position after an event that has a place, or None for a duplicate."""
        place = place_of(event.id)
        if any(last and place and last[0] == place[0] and last >= place for last in map(place_of, self.ids)):
            return None
        if not reconciles or event.type not in STATE_TYPES:
            return Position(self.with_latest(event.id))
        seq, floor = event.seq or 0, self.floor or 0
        if seq <= floor:
            return None
        occupancy = Occupancy(event.channel, seq, event.fields.get("time_ms", 0)) if event.type == "occupied" else None
        return Position(self.with_latest(event.id), floor, occupancy)


# The end of each busy channel's queue of requests. These are not asyncio's primitives, because threaded frameworks such as Flask run
# each request in its own event loop.
_queues: dict[str, "concurrent.futures.Future[None]"] = {}
_queues_lock = threading.Lock()


@contextlib.asynccontextmanager
async def turn(key: str) -> AsyncIterator[None]:
    """Wait for the earlier requests with the same key. A retry can arrive while its original is still being handled."""
    mine: concurrent.futures.Future[None] = concurrent.futures.Future()
    mine.set_running_or_notify_cancel()  # a cancelled successor must not cancel it
    with _queues_lock:
        previous = _queues.get(key)
        _queues[key] = mine

    def leave(_: object = None) -> None:
        with _queues_lock:
            if _queues[key] is mine:
                del _queues[key]
        mine.set_result(None)

    try:
        if previous:
            await asyncio.wrap_future(previous)
        yield
    finally:
        if previous:
            previous.add_done_callback(leave)  # immediately, unless this request was cancelled while it waited
        else:
            leave()
