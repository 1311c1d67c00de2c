"""Waiting and repeating until a job stops."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._job import Job, Run


async def sleep(run: "Run", seconds: float) -> bool:
    async def await_stop() -> None:
        await run

    stop = asyncio.create_task(await_stop())
    try:
        await asyncio.wait([stop], timeout=seconds)
    except asyncio.CancelledError:
        if not run.absorb_cancellation():
            raise
    finally:
        stop.cancel()
    return run.reason is None


async def every(job: "Job", seconds: float, wait: Callable[[float], Awaitable[object]]) -> AsyncIterator[int]:
    if not seconds > 0:
        raise ValueError(f"the interval is {seconds}; it must be a positive number of seconds")
    rounds = 0
    while not job.reason:
        due = time.monotonic() + seconds
        rounds += 1
        yield rounds
        if job.final_run:
            return
        await wait(due - time.monotonic())
