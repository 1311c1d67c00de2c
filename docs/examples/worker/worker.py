"""A worker of the group "clock". Start it several times: each occupied channel is assigned to one of the copies."""

import asyncio
import time

from innkeeper import Job, work


async def clock(job: Job) -> None:
    """Runs while a channel is occupied. Replace it with your own job. After an exception, it is started again."""
    print("started", job.channel, flush=True)
    try:
        async for _ in job.every(1):
            await job.publish("time", time.strftime("%X"))
    finally:
        print("stopped", job.channel, flush=True)


asyncio.run(work(clock, group="clock", prefix="clock:"))
