"""A job's loop over its messages: its position, the attempts of each message, and the replies."""

import asyncio
import time
from collections.abc import AsyncIterator, Sequence
from typing import TYPE_CHECKING

from ._client import InnkeeperError, Line
from ._inbox import Inbox
from ._message import Message, Status, produce
from ._payload import encode

if TYPE_CHECKING:
    from ._job import Outcome, Run

SAVE_INTERVAL = 1.0
"""The shortest time between two writes that only acknowledge."""


class Conversation:
    def __init__(self, run: "Run") -> None:
        self.busy = False
        """The handler is working on a message."""
        self.progress = False
        """A message was acknowledged."""
        self.blocked = False
        """It has written a position, and a later write is not confirmed. The release then takes back the recorded attempt."""
        self._recorded = False
        self._origin: str | None = None  # of the latest message
        self._run = run
        self._inbox: Inbox | None = None
        self._open: Message | None = None  # awaits its acknowledgment
        self._replying = False
        self._position: Line = {}
        self._unsaved = False
        self._save_at = 0.0
        self._max_attempts = 0
        # The backlog may have crashed the previous job, so each attempt is recorded before it begins.
        self._suspect = bool(run.assignment.get("failures"))
        self._stopped = run.reason is not None
        self._order = asyncio.Lock()
        self._writes: list[asyncio.Task[Exception | bool]] = []
        self._unknown: Exception | None = None  # of a write with an unknown outcome; another write could move the position back

    def messages(self, names: Sequence[str], cancel: str | None, max_attempts: int) -> AsyncIterator[Message]:
        if self._inbox:
            raise RuntimeError("job.messages() was called twice; use one loop, and pass it a list of names")
        if len(names) > 30 or not all(isinstance(name, str) for name in [*names, cancel or ""]):
            raise TypeError('job.messages() takes a name or a list of up to 30, as in job.messages("question", cancel="cancel")')
        if max_attempts < 1:
            raise ValueError(f"the argument max_attempts is {max_attempts}; it must be at least 1")
        self._max_attempts = max_attempts
        self._inbox = Inbox(self._run.environment.source, self._run.assignment["channel"], names, cancel, self)
        return self._loop(self._inbox)

    async def _loop(self, inbox: Inbox) -> AsyncIterator[Message]:
        try:
            await self._write("open")
            inbox.reader.after = self._position.get("after", "")
            if not self._stopped:
                self._run.environment.source.attach(inbox.reader)
            while message := await self._next(inbox):
                self.busy = True
                yield message
                if self._replying:
                    raise RuntimeError("the loop has continued before its reply was complete; await reply()")
                if not self._stopped:
                    await self._acknowledge()
                self.busy, message = False, None
                if self._run.finishing:
                    self._run.stop("shutdown")
                    await asyncio.sleep(0)  # receives the cancellation
        except asyncio.CancelledError:
            if not self._run.absorb_cancellation():
                raise
        finally:
            self.busy = False

    async def _next(self, inbox: Inbox) -> Message | None:
        while not self._stopped:
            if inbox.refusal:
                raise inbox.refusal
            if self._unsaved and time.monotonic() >= self._save_at:
                await self._write("save")
            elif (item := inbox.take()) and item["type"] == "message":
                await self._begin(item)
                if self._open and not self._stopped:
                    return self._open
            elif item:
                self._position["after"], self._unsaved = item["serial"], True
            elif inbox.live and self._position.get("question"):
                await self._forget_question()
            elif inbox.live and self._run.ends_when_idle():
                break
            else:
                self._suspect &= not inbox.live
                await inbox.wait(self._save_at - time.monotonic() if self._unsaved else None)
        return None

    async def _begin(self, item: Line) -> None:
        """Open a message, unless it is cancelled or has used up its attempts."""
        message = self._open = Message(item, self._reply)
        if item.get("cancelled"):
            message.cancelled.set()
        if self._position.get("question") != message.serial:
            await self._forget_question()
        message.attempt = self._position.get("attempts", 0) + 1
        self._origin = item.get("origin")
        self._position.update(question=message.serial, origin=self._origin, attempts=message.attempt)
        if message.cancelled.is_set():
            await self._acknowledge()
        elif message.attempt > self._max_attempts:
            await self._give_up(message)
        elif self._suspect:
            await self._write("save")

    async def _reply(self, message: Message, name: str, data: object) -> Status:
        if message is not self._open or self._replying:
            raise RuntimeError("a message has one reply, before the loop continues; use job.publish() for further messages")
        self._replying = True
        try:
            data = await produce(data, message.cancelled, lambda op, text: self._write(op, encode(name, text)))
            if message.cancelled.is_set():
                await self._acknowledge()
                return "cancelled"
            if self._stopped:  # the data may be incomplete, or an apology for the interruption
                raise asyncio.CancelledError
            await self._write("reply", encode(name, data))
            return "complete"
        finally:
            self._replying = False

    async def publish(self, name: str, data: object) -> None:
        await self._write("publish", {"position": {"origin": self._origin if self.busy else None}, **encode(name, data)})

    async def _acknowledge(self) -> None:
        """Acknowledge the open message, if there is one, without a reply."""
        if message := self._open:
            await self._close_draft("cancel" if message.cancelled.is_set() else "interrupt")
            self._unsaved = self._position.get("after") != message.serial
            self._position, self._open, self.progress = {"after": message.serial}, None, True

    async def _give_up(self, message: Message) -> None:
        await self._close_draft("interrupt")
        await self._notify("fail", encode(f"{message.name or 'message'}.failed", {"question": message.serial}))
        await self._acknowledge()
        self._report(f"the message {message.serial} was skipped after attempt {self._max_attempts}")

    async def _forget_question(self) -> None:
        """Drop the state of a message that is no longer retained or selected."""
        await self._close_draft("interrupt")
        self._position = {"after": self._position.get("after")}

    async def _close_draft(self, op: str) -> None:
        await self._await_writes()
        if self._position.get("draft"):
            await self._notify(op)
        self._position.pop("draft", None)

    async def _notify(self, op: str, payload: Line | None = None) -> None:
        """A notice that is refused, for example by a hook, must not block the channel."""
        try:
            await self._write(op, payload)
        except InnkeeperError as error:
            self._report(f"the user was not notified: {error}")

    async def _write(self, op: str, payload: Line | None = None) -> bool:
        """Return False if it was deferred. A write completes even if its caller is cancelled, so that the position stays known."""
        task = asyncio.create_task(self._perform(op, payload or {}, self._open))
        self._writes.append(task)
        task.add_done_callback(self._writes.remove)
        result = await asyncio.shield(task)
        if isinstance(result, Exception):
            raise result
        return result

    async def _await_writes(self) -> None:
        if self._writes:
            await asyncio.wait(self._writes)

    async def _perform(self, op: str, payload: Line, message: Message | None) -> Exception | bool:
        async with self._order:
            if self._run.revoked:
                raise asyncio.CancelledError
            if self._unknown or (op != "publish" and message is not self._open):  # a reply whose caller timed out has succeeded
                return self._unknown or True
            write = {"op": op, "token": self._run.assignment["token"], "position": self._position, **payload}
            self.blocked = self._recorded
            try:
                result = await self._run.environment.write(write)
            except Exception as error:
                self._unknown = None if isinstance(error, InnkeeperError) else error
                self.blocked &= self._unknown is not None
                return error
            self.blocked = False
            if result.get("deferred"):
                return False
            if op != "publish":
                self._recorded |= op != "open"
                self._position, self._unsaved, self._save_at = result["position"], False, time.monotonic() + SAVE_INTERVAL
            if op in ("reply", "cancel", "fail"):
                self._open, self.progress = None, True
            if result.get("gap"):
                self.on_gap()
            return True

    def _report(self, text: str) -> None:
        self._run.environment.client.report(RuntimeError(f"on {self._run.assignment['channel']!r}, {text}"))

    def on_gap(self) -> None:
        self._report("messages may have expired or been lost before a job read them; to keep them longer, set persist on the namespace")

    def on_cancel(self) -> None:
        if self._open:
            self._open.cancelled.set()

    def stop(self) -> None:
        """End the loop. Writes remain possible."""
        self._stopped = True
        if self._inbox:
            self._run.environment.source.detach(self._inbox.reader)
            self._inbox.wake()

    def abandon_writes(self) -> None:
        for task in self._writes:
            task.cancel()

    async def close(self, outcome: "Outcome") -> "Outcome":
        """Record how far the handler has come, and return the outcome of the job.

        An iterator cannot tell a break from an exception, so the last message is settled only here.
        """
        reason = self._run.reason
        self.stop()
        await self._await_writes()
        unfinished = reason == "vacated" and self._inbox is not None and not self._inbox.drained
        if message := self._open:
            self._unsaved = True
            if message.cancelled.is_set() or (not reason and outcome == "finished"):
                await self._acknowledge()
                outcome = "released" if outcome == "failed" else outcome  # the handler has let the cancellation propagate
            elif reason and reason != "timeout":
                self._position["attempts"], unfinished = message.attempt - 1, True
            elif message.attempt >= self._max_attempts:
                await self._give_up(message)
        if reason == "vacated":
            await self._close_draft("interrupt")
        if self._unsaved:
            await self._write("save")
        return "released" if unfinished and outcome == "finished" else outcome
