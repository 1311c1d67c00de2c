"""A worker for the scenario "process", beside a server with its own signal handler and a full default executor. Its first job fails."""

import asyncio
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import TestCase, mock

from innkeeper import Job, work

watchers: list["asyncio.Task[None]"] = []


async def watch(job: Job) -> None:
    print(await job.stopped)


async def handle(job: Job) -> None:
    watchers.append(asyncio.create_task(watch(job)))
    if len(watchers) == 1:
        raise ValueError("planted failure")
    with mock.patch("importlib.metadata.version", return_value="3.1.4"):
        TestCase().assertRaisesRegex(RuntimeError, "ignore the port", lambda: job.client_options)
    with mock.patch.object(Job, "url", "http://innkeeper"):
        TestCase().assertRaisesRegex(RuntimeError, "Ably's own service", lambda: job.client_options)
    print("running")
    await asyncio.gather(watchers[-1])  # like a TaskGroup, this passes the cancellation on


async def main() -> None:
    loop, closed = asyncio.get_running_loop(), threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: closed.set())
    loop.set_default_executor(ThreadPoolExecutor(1))
    server = loop.run_in_executor(None, closed.wait)
    await work(handle, group=os.environ["GROUP"], prefix=os.environ["PREFIX"], lease=24)
    await server


asyncio.run(main())
