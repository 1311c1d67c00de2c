"""Webhook requests: Standard Webhooks signatures, and deduplication for each channel."""

import asyncio
import base64
import functools
import hmac
import itertools
import json
import re
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Protocol

from ._client import settle
from ._positions import Event, MemoryPositions, Position, Positions, digest, place_of, turn
from ._reconcile import Receiver, reconcile

TOLERANCE_SECONDS = 300
SECRET_PREFIX = "whsec_"


class SignatureError(Exception):
    """A request is not authentic, or is too old. Respond with status 401."""


class Headers(Protocol):
    def items(self) -> Iterable[tuple[str, str]]: ...


_default_positions = MemoryPositions()


async def receive(
    body: bytes | str,
    headers: Headers,
    handler: Callable[[Event], object] | Callable[[Event, Any], object],
    *,
    secrets: str | Sequence[str],
    positions: Positions = _default_positions,
    key: str | None = None,
    urls: str | Sequence[str] | None = None,
) -> None:
    """Verify a webhook request, and call the handler for each new event, in order for each channel.

    Respond with 2xx if this returns. It raises SignatureError, or the handler's exception. The handler may be a coroutine function.

    Args:
        body: The request's body, exactly as it was received.
        secrets: The rule's secrets. A signature with any of them is accepted.
        positions: Default: one MemoryPositions for the whole process.
        key: An API key of the rule's app, with channel-metadata on all channels. With it, the handler receives the occupied and vacated
            events that correct its state after a gap or a restore. It has no default.
        urls: Where to use that key. Default: INNKEEPER_URL, or http://127.0.0.1:8080.
    """
    if not isinstance(body, bytes | bytearray | str):
        raise TypeError("the signature covers the raw body, so pass bytes instead of parsed JSON")
    _verify(body.encode() if isinstance(body, str) else body, headers, [secrets] if isinstance(secrets, str) else secrets)
    match json.loads(body):
        case {"app": app, "rule": rule, "events": list(items)}:
            events = [Event(item["id"], item["type"], item.get("channel", ""), item.get("seq"), item) for item in items]
        case _:
            raise ValueError("the request is not in the innkeeper format; remove target.format from the rule")

    receiver = Receiver(app, rule, urls, key, positions, handler)
    without_floor: set[str] = set()
    if key:
        if not hasattr(positions, "scan"):
            raise TypeError("the argument key needs positions with the method scan; implement it, or remove the key")
        without_floor = {event.id for event in events if await reconcile(receiver, event)}

    # Channels are independent, and run concurrently. An event without a channel, such as a gap, keeps its place among all of them.
    for _, part in itertools.groupby(events, lambda event: bool(event.channel)):
        channels: dict[str, list[Event]] = {}
        for event in part:
            channels.setdefault(f"{app}/{rule}/{digest(event.channel)}", []).append(event)
        deliveries = (_deliver(name, own, receiver, without_floor) for name, own in channels.items())
        results = await asyncio.gather(*deliveries, return_exceptions=True)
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
    for secret in secrets:
        expected = sign(secret, request_id, timestamp, body)
        if any(hmac.compare_digest(signature, expected) for signature in signatures.encode(errors="replace").split()):
            return
    raise SignatureError("the signature matches none of the secrets; check them, and pass the body exactly as it was received")


def sign(secret: str, request_id: str, timestamp: str, body: bytes) -> bytes:
    key = base64.b64decode(secret.removeprefix(SECRET_PREFIX) + "==") if secret.startswith(SECRET_PREFIX) else secret.encode()
    signed = f"{request_id}.{timestamp}.".encode(errors="replace") + body
    return b"v1," + base64.b64encode(hmac.digest(key, signed, "sha256"))


async def _deliver(key: str, events: list[Event], receiver: Receiver, without_floor: set[str]) -> None:
    async def handle(event: Event, position: str | None, *transaction: object) -> str:
        ordered = event.channel and place_of(event.id)
        stored = Position.parse(position)
        if event.id in without_floor:
            stored = Position(stored.ids)
        following = stored.advance(event, bool(receiver.key)) if ordered else None
        if not ordered or following:
            await settle(receiver.handler(event, *transaction))
        return str(following or position or "")

    async with turn(key):
        for event in events:
            await receiver.positions.update(key, functools.partial(handle, event))
