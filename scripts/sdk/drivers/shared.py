"""A worker for the scenario "process", beside a server with its own signal handler and a full default executor. Its first job fails."""

import asyncio
import itertools
import os
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from importlib.metadata import PackageNotFoundError
from unittest import TestCase, mock

from innkeeper import Job, work
from innkeeper._job import sdk_has_endpoints

watchers: list["asyncio.Task[None]"] = []


async def watch(job: Job) -> None:
    print(await job.stopped)


def check_client_options(job: Job) -> None:
    """Only a host that the installed SDK would replace is refused. None stands for a program without the SDK."""
    test = TestCase()
    with mock.patch.dict(sys.modules, ably=mock.Mock()), test.assertLogs("innkeeper") as logs:
        test.assertEqual(job.client_options, job.client_options)
    test.assertEqual(["ignores the port" in line for line in logs.output], [True])
    for version, host in itertools.product([None, "2.1.3", "3.1.4"], ["innkeeper", "innkeeper.svc", "localhost"]):
        sdk_has_endpoints.cache_clear()
        with (
            mock.patch("importlib.metadata.version", side_effect=[version or PackageNotFoundError]),
            mock.patch("importlib.util.find_spec", return_value=None),
            mock.patch.object(Job, "url", f"http://{host}:8080"),
        ):
            if (version, host) == ("3.1.4", "innkeeper"):
                test.assertRaisesRegex(RuntimeError, "Ably's own service", lambda: job.client_options)
            else:
                test.assertEqual((job.client_options["rest_host"], job.client_options["port"]), (host, 8080))


async def handle(job: Job) -> None:
    watchers.append(asyncio.create_task(watch(job)))
    if len(watchers) == 1:
        raise ValueError("planted failure")
    check_client_options(job)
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
