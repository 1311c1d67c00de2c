"""One assignment: the handler's view of it, its deadlines and its outcome."""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Generator, Mapping
from dataclasses import dataclass
from typing import Any, Literal, TypedDict
from urllib.parse import urlsplit

from ._client import Client

StopReason = Literal["vacated", "shutdown", "lease-lost", "unreachable", "timeout"]
Outcome = Literal["finished", "released", "failed"]
Handler = Callable[["Job"], Awaitable[object]]


class ClientOptions(TypedDict):
    """Keyword arguments for the constructors of Ably's Python SDK. They have not been tested with it."""

    token: str
    rest_host: str
    realtime_host: str
    tls: bool
    port: int
    tls_port: int
    fallback_hosts: list[str]
    connectivity_check_url: str


@dataclass(frozen=True)
class Environment:
    client: Client
    handler: Handler
    stop_timeout: float
    final_run_timeout: float
    on_end: Callable[["Run", Outcome, str], None]


class Run:
    """The worker's side of a job. Awaiting it waits for the stop."""

    def __init__(self, assignment: Mapping[str, Any], environment: Environment) -> None:
        self.assignment = assignment
        self.environment = environment
        self.reason: StopReason | None = None
        self.pinned_to: str | None = None
        """The node that the job's SDK uses, if the SDK cannot fall back to all other nodes."""
        self.finished = False
        self._stopped = asyncio.Event()
        self._ended = False
        self._deadline: asyncio.TimerHandle | None = None
        if assignment.get("final_run"):
            self._set_deadline(environment.final_run_timeout, lambda: self.stop("timeout"))
        self._task = asyncio.create_task(self._call())
        self._task.add_done_callback(self._done)

    async def _call(self) -> None:
        await self.environment.handler(Job(self))

    def stop(self, reason: StopReason) -> None:
        if self.reason or self._task.done():
            return
        self.reason = reason
        self._set_deadline(self.environment.stop_timeout, self._give_up)
        self._task.cancel()
        self._stopped.set()

    def __await__(self) -> Generator[Any, None, StopReason]:
        try:
            yield from self._stopped.wait().__await__()
        except asyncio.CancelledError:
            # The handler was waiting for exactly this, so it continues and can save its work.
            if self.reason is None or asyncio.current_task() is not self._task:
                raise
            if sys.version_info >= (3, 11):
                self._task.uncancel()
        assert self.reason is not None
        return self.reason

    def _set_deadline(self, seconds: float, action: Callable[[], None]) -> None:
        if self._deadline:
            self._deadline.cancel()
        self._deadline = asyncio.get_running_loop().call_later(seconds, action)

    def _give_up(self) -> None:
        if self._task.cancel():
            self._end("failed", f"the handler did not return within stop_timeout ({self.environment.stop_timeout:g} s)")

    def _done(self, task: "asyncio.Task[None]") -> None:
        returned = not task.cancelled()
        if returned and (error := task.exception()):
            self._end("failed", f"{type(error).__name__}: {error}", error)
        elif self.reason == "timeout":
            limit = self.environment.final_run_timeout
            self._end("failed", f"the final run did not return within final_run_timeout ({limit:g} s); it must not wait for job.stopped")
        elif self.reason:
            self._end("finished" if returned and self.reason == "vacated" else "released")
        elif not returned:
            self._end("failed", "the handler was cancelled although the job was not stopped")
        elif self.finished or self.assignment.get("final_run"):
            self._end("finished")
        else:
            self._end("failed", "the handler returned before the job was stopped; await job.stopped, or call job.finish() first")

    def _end(self, outcome: Outcome, message: str = "", cause: BaseException | None = None) -> None:
        if self._ended:
            return
        self._ended = True
        if self._deadline:
            self._deadline.cancel()
        if outcome == "failed":
            error = RuntimeError(f"the job for {self.assignment['channel']!r} failed: {message}")
            error.__cause__ = cause
            self.environment.client.report(error)
        self.environment.on_end(self, outcome, message)


class Job:
    """A channel that is assigned to this worker. The handler's task is cancelled when the job must stop."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self.channel: str = run.assignment["channel"]
        self.token: str = run.assignment["token"]
        """A passive token for this channel, which is valid until the job has ended."""
        self.fencing_token: int = run.assignment["fencing_token"]
        """Increases with each assignment of the channel."""
        self.since_ms: int = run.assignment.get("since_ms", 0)
        """When the channel became occupied, in Unix milliseconds. With final runs, this is the oldest occupancy that was not saved."""
        self.final_run: bool = run.assignment.get("final_run", False)
        """The channel is vacant, so the handler must save its work and return without waiting for a stop."""

    @property
    def stopped(self) -> Awaitable[StopReason]:
        """Completes when the job must stop. If the handler awaits it directly, it receives the reason instead of CancelledError."""
        return self._run

    @property
    def reason(self) -> StopReason | None:
        """None until the job must stop."""
        return self._run.reason

    @property
    def url(self) -> str:
        """The base URL of the node that the worker currently uses. Read it again for each request."""
        return self._run.environment.client.url

    @property
    def client_options(self) -> ClientOptions:
        url = urlsplit(self.url)
        others = [urlsplit(other) for other in self._run.environment.client.urls if other != self.url]
        fallbacks = [other for other in others if (other.scheme, other.port) == (url.scheme, url.port)]  # SDKs use one port for all hosts
        if len(fallbacks) < len(others):
            self._run.pinned_to = self.url
        host, *fallback_hosts = (node.netloc.removesuffix(f":{node.port}") for node in [url, *fallbacks])
        return ClientOptions(
            token=self.token,
            rest_host=host,
            realtime_host=host,
            tls=url.scheme == "https",
            port=url.port or 80,
            tls_port=url.port or 443,
            fallback_hosts=fallback_hosts,
            connectivity_check_url=(fallbacks[0] if fallbacks else url).geturl() + "/time",  # it is requested when the host has failed
        )

    def params(self, serial: str | None = None) -> dict[str, str]:
        """Return channel parameters for the messages since `since_ms`, or after a message's serial, followed by the live ones.

        Raise RuntimeError if the cluster has a node older than 0.6.
        """
        after = self._run.assignment.get("after")
        if not after:
            raise RuntimeError(
                'job.params() needs the channel parameter "after", which this cluster lacks; '
                "upgrade all nodes to 0.6 or later, or read the history"
            )
        return {"after": serial or after}

    def finish(self) -> None:
        """Declare that the work is complete, so that the handler may return before a stop.

        The channel gets no job until it is next occupied.
        """
        self._run.finished = True
