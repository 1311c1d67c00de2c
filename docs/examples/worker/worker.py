"""A worker of the group "clock". Start it several times: each occupied channel is assigned to one of the copies."""

import asyncio
import time
from urllib.parse import quote

import aiohttp

from innkeeper import Job, work


async def clock(job: Job) -> None:
    """Runs until its task is cancelled. Replace it with your own job. After an exception, it is started again."""
    print("started", job.channel, flush=True)
    try:
        async with aiohttp.ClientSession(headers={"Authorization": f"Bearer {job.token}"}, raise_for_status=True) as session:
            while True:
                message = {"name": "time", "data": time.strftime("%X")}
                async with session.post(f"{job.url}/channels/{quote(job.channel, safe='')}/messages", json=message) as response:
                    await response.read()
                await asyncio.sleep(1)
    finally:
        print("stopped", job.channel, flush=True)


asyncio.run(work(clock, group="clock", prefix="clock:"))
