"""Webhook requests: Standard Webhooks signatures, and deduplication for each channel."""

import asyncio
import base64
import concurrent.futures
import contextlib
import functools
import hashlib
import hmac
import itertools
import json
import re
import threading
import time
from collections import OrderedDict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from ._client import settle

TOLERANCE_SECONDS = 300
MAX_ORIGINS = 4
SECRET_PREFIX = "whsec_"


class SignatureError(Exception):
    """A request is not authentic, or is too old. Respond with status 401."""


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


class Positions(Protocol):
    """Stores how far the events of each app, rule and channel have been handled."""

    async def update(self, key: str, handle: Callable[..., Awaitable[str]], /) -> object:
        """Call `handle` with the key's position, if it has one, and store the result. Let the exceptions of `handle` propagate.

        A store that several processes share must lock the key meanwhile, as SELECT ... FOR UPDATE does. If it passes its
        transaction as a second argument, so does `receive` to the event handler.
        """


class Headers(Protocol):
    def items(self) -> Iterable[tuple[str, str]]: ...


class MemoryPositions:
    """Keeps the most recently updated positions in memory."""

    def __init__(self, limit: int = 100_000) -> None:
        self._ids: OrderedDict[str, str] = OrderedDict()
        self._limit = limit
        self._lock = threading.Lock()

    async def update(self, key: str, handle: Callable[[str | None], Awaitable[str]], /) -> None:
        with self._lock:
            previous = self._ids.get(key)
        position = await handle(previous)
        with self._lock:
            self._ids[key] = position
            self._ids.move_to_end(key)
            if len(self._ids) > self._limit:
                self._ids.popitem(last=False)


_default_positions = MemoryPositions()

# The end of each busy channel's queue of requests. These are not asyncio's primitives, because threaded frameworks such as Flask run
# each request in its own event loop.
_queues: dict[str, "concurrent.futures.Future[None]"] = {}
_queues_lock = threading.Lock()


async def receive(
    body: bytes | str,
    headers: Headers,
    handler: Callable[[Event], object] | Callable[[Event, Any], object],
    *,
    secrets: str | Sequence[str],
    positions: Positions = _default_positions,
) -> None:
    """Verify a webhook request, and call the handler for each new event, in order for each channel.

    Respond with 2xx if this returns. It raises SignatureError, or the handler's exception. The handler may be a coroutine function.

    Args:
        body: The request's body, exactly as it was received.
        secrets: The rule's secrets. A signature with any of them is accepted.
        positions: Default: one MemoryPositions for the whole process.
    """
    if not isinstance(body, bytes | bytearray | str):
        raise TypeError("the signature covers the raw body, so pass bytes instead of parsed JSON")
    _verify(body.encode() if isinstance(body, str) else body, headers, [secrets] if isinstance(secrets, str) else secrets)
    match json.loads(body):
        case {"app": app, "rule": rule, "events": list(items)}:
            events = [Event(item["id"], item["type"], item.get("channel", ""), item.get("seq"), item) for item in items]
        case _:
            raise ValueError("the request is not in the innkeeper format; remove target.format from the rule")

    # Channels are independent, and run concurrently. An event without a channel, such as a gap, keeps its place among all of them.
    for _, part in itertools.groupby(events, lambda event: bool(event.channel)):
        channels: dict[str, list[Event]] = {}
        for event in part:
            digest = hashlib.sha256(event.channel.encode()).hexdigest()  # names can be long, and can contain NUL
            channels.setdefault(f"{app}/{rule}/{digest}", []).append(event)
        results = await asyncio.gather(*(_deliver(key, own, positions, handler) for key, own in channels.items()), return_exceptions=True)
        for result in results:
            if result is not None:
                raise result


def _verify(body: bytes, headers: Headers, secrets: Sequence[str]) -> None:
    if not secrets or not all(secret and secret.strip().removeprefix(SECRET_PREFIX) for secret in secrets):
        raise ValueError("the argument secrets is missing or has an empty secret; pass the rule's target.secrets")
    values = {name.lower(): value for name, value in headers.items()}
    request_id, timestamp, signatures = (values.get(f"webhook-{name}", "") for name in ("id", "timestamp", "signature"))
    if not (request_id and timestamp and signatures):
        raise SignatureError("the request is not signed; set target.secrets in the rule")
    if not re.fullmatch("[0-9]{1,15}", timestamp) or abs(time.time() - int(timestamp)) > TOLERANCE_SECONDS:
        raise SignatureError(f"the request's timestamp is more than {TOLERANCE_SECONDS} seconds from this machine's clock")
    signed = f"{request_id}.{timestamp}.".encode(errors="replace") + body
    for secret in secrets:
        key = base64.b64decode(secret.removeprefix(SECRET_PREFIX) + "==") if secret.startswith(SECRET_PREFIX) else secret.encode()
        expected = b"v1," + base64.b64encode(hmac.digest(key, signed, "sha256"))
        if any(hmac.compare_digest(signature, expected) for signature in signatures.encode(errors="replace").split()):
            return
    raise SignatureError("the signature matches none of the secrets; check them, and pass the body exactly as it was received")


@contextlib.asynccontextmanager
async def _turn(key: str) -> AsyncIterator[None]:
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


async def _deliver(key: str, events: list[Event], positions: Positions, handler: Callable[..., object]) -> None:
    async def handle(event: Event, position: str | None, *transaction: object) -> str:
        ordered = event.channel and _place_of(event.id)
        following = _advance(position or "", event.id) if ordered else position or ""
        if not ordered or following != position:
            await settle(handler(event, *transaction))
        return following

    async with _turn(key):
        for event in events:
            await positions.update(key, functools.partial(handle, event))


def _place_of(event_id: str) -> tuple[str, tuple[int, ...]] | None:
    """Return an event's origin and its rank in the channel's order, if it has one. Only ranks with the same origin are comparable."""
    if state := re.fullmatch(r"([0-9A-Za-z]{1,8})-(\d+)", event_id):
        return state[1], (int(state[2]),)
    if message := re.fullmatch(r"(\d{14})-(\d{3})@\S*:(\d+)", event_id):
        return "@", tuple(map(int, message.groups()))
    return None


def _advance(position: str, event_id: str) -> str:
    """Return the position after an event, which is unchanged for a duplicate.

    A position lists the latest event ID of each origin, because a batch can have events from before and after a restore.
    """
    place, ids = _place_of(event_id), [event_id]
    for other in position.split():
        if place and (last := _place_of(other)):
            if last[0] != place[0]:
                ids.append(other)
            elif last >= place:
                return position
    return " ".join(ids[:MAX_ORIGINS])
