"""Corrects a receiver from GET /occupied.

After a gap marker, it compares all channels. On a new timeline, it compares only those whose last event the cluster has lost, so an
ordinary restart changes nothing.
"""

import asyncio
import concurrent.futures
import inspect
import math
import re
import threading
import time
from collections.abc import AsyncIterable, AsyncIterator, Callable, Sequence
from dataclasses import dataclass
from typing import Any

from ._client import Client, InnkeeperError, is_permanent, settle
from ._positions import STATE_TYPES, Event, Occupancy, Position, Positions, digest, turn

PAGE_SIZE = "5000"
REQUEST_TIMEOUT = 10.0
CONCURRENCY = 16
MAX_CAUSES = 4
MAX_RUNS = 1000
POSTPONEMENT = 10.0
"""How long events are handled without a comparison after the cluster has refused the key."""
OWED = "owed"
"""Stored among the finished causes while the comparison for a gap is postponed."""

Step = tuple[Position, dict[str, Any] | None]
"""The next position of a channel, and the fields of the event that leads there."""


class RefusedKeyError(Exception):
    """The key or its app has lost access. The app's rules continue, and deliver its last vacated events."""


@dataclass(frozen=True)
class Receiver:
    app: str
    rule: str
    urls: str | Sequence[str] | None
    key: str | None
    positions: Positions
    handler: Callable[..., object]


# The runs that are in progress or have succeeded. A run can outlast the webhook's timeout, so retries wait for it. Each run keeps its
# store alive, so the identity of the store in the key is not reused.
_runs: dict[tuple[int, str, str, str], "Run"] = {}
_runs_lock = threading.Lock()


async def reconcile(receiver: Receiver, event: Event) -> bool:
    """Make the corrections that must precede an event.

    Return whether the floor of the event's channel may be from a lost history, and must not suppress the event.
    """
    everything = event.type not in STATE_TYPES
    match = re.fullmatch(r"([0-9A-Za-z]{1,8})-gap-\d+-\d+" if everything else r"([0-9A-Za-z]{1,8})-\d+", event.id)
    if not match:
        return False
    cause = event.id if everything else match[1]
    name = (id(receiver.positions), receiver.app, receiver.rule, cause)
    with _runs_lock:
        run = _runs.get(name)
        if run is None or (run.result.done() and (run.result.exception() or time.monotonic() >= run.repeat_at)):
            if len(_runs) >= MAX_RUNS:
                for finished in [other for other in _runs if _runs[other].result.done()]:
                    del _runs[finished]
            run = _runs[name] = Run(receiver, match[1], cause, everything)
    if not run.result.done():
        await asyncio.wrap_future(run.result)
    run.result.result()
    return run.drops_floor


class History:
    """The history of the event log, as of a listing."""

    def __init__(self, page: Any) -> None:
        self.timeline: str = page["timeline"]
        self.seq: int = page["as_of"]
        self.id = f"{self.timeline}-{self.seq}"
        self.ends: dict[str, float] = {ended["id"]: ended["last"] for ended in page.get("ended_timelines", [])}
        self.ends[self.timeline] = math.inf

    def lacks(self, position: Position) -> bool:
        timeline, seq = position.latest()
        return bool(timeline) and seq > self.ends.get(timeline, -1)

    def correction(self, position: Position, scanned: Position, listed: Occupancy | None) -> Step | None:
        """Return the next step to the listed state of a channel. `scanned` was its position before the listing began."""
        known, latest, lost = position.occupancy, position.latest()[1], self.lacks(position)
        newer = position.latest() != scanned.latest() if lost else latest >= self.seq
        if newer or (position.floor is None and not listed) or (not lost and known == listed):
            return None
        following = Position(position.with_latest(self.id), self.seq, listed)
        if known and known != listed:
            vacated = {"type": "vacated", "channel": known.channel, "seq": self.seq, "time_ms": int(time.time() * 1000), "ends": known.seq}
            return Position(position.ids, position.floor) if listed else following, vacated
        if not listed or known or (not lost and latest == listed.seq):
            return following, None
        return following, {"type": "occupied", "channel": listed.channel, "seq": listed.seq, "time_ms": listed.since_ms}


async def _rows(store: Any, prefix: str) -> AsyncIterator[tuple[str, str | None]]:
    """Call the store's scan, which may be any kind of function or generator."""
    rows = store.scan(prefix)
    if inspect.isawaitable(rows):
        rows = await rows
    if isinstance(rows, AsyncIterable):
        async for row in rows:
            yield row
    else:
        for row in rows:
            yield row


class Run:
    """One comparison. It has its own task, because some servers cancel a request when the node stops waiting."""

    def __init__(self, receiver: Receiver, timeline: str, cause: str, is_gap: bool) -> None:
        if not (receiver.key or "").strip().startswith(f"{receiver.app}."):
            raise ValueError(f"the key does not belong to the app {receiver.app}, which has sent the request; pass a key of that app")
        self._client = Client(receiver.urls, receiver.key, None)
        self._receiver = receiver
        self._timeline = timeline
        self._is_gap = is_gap
        self._everything = is_gap
        self._prefix = f"{receiver.app}/{receiver.rule}/"
        self.repeat_at = math.inf
        self.drops_floor = False
        self.result: concurrent.futures.Future[None] = concurrent.futures.Future()  # requests may wait in other event loops
        self.result.set_running_or_notify_cancel()
        self._task = asyncio.create_task(self._once(cause))
        self._task.add_done_callback(self._finish)

    def _finish(self, task: "asyncio.Task[None]") -> None:
        if error := RuntimeError("the comparison with the occupied channels was cancelled") if task.cancelled() else task.exception():
            self.result.set_exception(error)
        else:
            self.result.set_result(None)

    async def _once(self, cause: str) -> None:
        """Do nothing if the store says that any process has finished a run with this cause."""
        finished = await self._record()
        if cause in finished and OWED not in finished:
            return
        self._everything = self._is_gap or OWED in finished
        try:
            async with self._client:
                await self._compare()
        except RefusedKeyError as error:
            self._client.report(error)
            self.repeat_at = time.monotonic() + POSTPONEMENT
            self.drops_floor = True  # the timeline may be that of a restore
            if self._is_gap:
                await self._owe()
        else:
            await self._record(cause)

    async def _owe(self) -> None:
        """Make a later event of the rule compare all channels, because the gap will not be delivered again."""
        await self._record(OWED)
        scope = (id(self._receiver.positions), self._receiver.app, self._receiver.rule)
        with _runs_lock:
            for name, run in _runs.items():
                if name[:3] == scope:
                    run.repeat_at = -math.inf

    async def _record(self, *added: str) -> list[str]:
        """Add to the rule's finished causes, and return them."""
        causes: list[str] = []
        replaced = (*added, OWED) if added and self._everything else added

        async def handle(text: str | None, *_: object) -> str:
            kept = [cause for cause in (text or "").split() if cause not in replaced]
            causes[:] = [*added, *kept][:MAX_CAUSES]
            return " ".join(causes)

        key = self._prefix + "reconciled"
        async with turn(key):
            await self._receiver.positions.update(key, handle)
        return causes

    async def _compare(self) -> None:
        """The scan precedes the listing, so the listing knows the timeline of every scanned event that has survived."""
        scanned = await self._scan()
        if not scanned and not self._everything:
            return
        page = await self._page(limit=PAGE_SIZE)
        history = History(page)
        listed: dict[str, Occupancy] = {}
        while True:
            for item in page["channels"]:
                listed[self._prefix + digest(item["channel"])] = Occupancy(item["channel"], item["seq"], item["since_ms"])
            if not page.get("next"):
                break
            page = await self._page(limit=PAGE_SIZE, cursor=page["next"], timeline=history.timeline)
        keys = iter({*scanned, *(listed if self._everything else ())})
        errors: list[Exception] = []

        async def correct_some() -> None:
            for key in keys:
                try:
                    await self._correct(key, scanned.get(key, Position()), listed.get(key), history)
                except Exception as error:
                    errors[:] = [error]

        await asyncio.gather(*(correct_some() for _ in range(CONCURRENCY)))
        if errors:
            raise errors[0]

    async def _scan(self) -> dict[str, Position]:
        """Return the stored positions that may be wrong."""
        history = History(await self._page(limit="1"))
        if self._timeline not in history.ends:
            raise ValueError(
                f"the cluster at {self._client.url} does not know the timeline {self._timeline} of the request; "
                "set the argument urls to the cluster that sends the webhooks"
            )
        scanned = {}
        async for key, text in _rows(self._receiver.positions, self._prefix):
            position = Position.parse(text)
            if key.startswith(self._prefix) and (history.lacks(position) or (self._everything and position.occupancy)):
                scanned[key] = position
        return scanned

    async def _correct(self, key: str, scanned: Position, listed: Occupancy | None, history: History) -> None:
        """Each step is one update of the store, so a failure repeats no earlier call of the handler."""
        position = scanned

        def step() -> Step | None:
            return history.correction(position, scanned, listed) if self._everything or history.lacks(position) else None

        async def handle(text: str | None, *transaction: object) -> str:
            nonlocal position
            position = Position.parse(text)
            position, change = step() or (position, None)
            if change:
                change.update(id=f"{history.id}-{change['type']}-{key[-16:]}", app=self._receiver.app, reconciled=True)
                event = Event(change["id"], change["type"], change["channel"], change["seq"], change)
                await settle(self._receiver.handler(event, *transaction))
            return str(position)

        while step():
            async with turn(key):
                await self._receiver.positions.update(key, handle)

    async def _page(self, **parameters: str) -> Any:
        """Try each node once. The webhook's retry is the next attempt."""
        client, query = self._client, {**parameters, "rule": self._receiver.rule}
        left = len(client.urls)
        while True:
            left -= 1
            try:
                return await client.request("GET", client.url, "/occupied", REQUEST_TIMEOUT, query=query)
            except (InnkeeperError, ConnectionError) as error:
                if isinstance(error, InnkeeperError) and error.status in (401, 403):
                    rule = self._prefix.removesuffix("/")
                    raise RefusedKeyError(
                        f"the events of {rule} are handled without corrections, because the cluster refuses the key: {error}"
                    ) from None
                if left == 0 or is_permanent(error):
                    raise
                client.avoid(client.url)
