"""The equivalent of fakes.mjs."""

import asyncio
import contextlib
import json
import os
from collections.abc import AsyncIterator

from innkeeper import FakeJob, InnkeeperError, Job, fake_delivery, work

LIMIT = 65_536


async def endless(job: Job) -> AsyncIterator[str]:
    while await job.sleep(0.05):
        yield "x" * 30_000


async def answer(job: Job, behavior: str) -> None:
    async for m in job.messages("question"):
        await m.reply("answer", endless(job) if behavior == "endless" else "x" * (LIMIT - (70 if behavior == "large" else 100)))
        try:
            await m.reply("again")
        except RuntimeError:
            await job.publish("refused")


async def repeat(job: Job) -> None:
    async for m in job.messages("question"):
        await job.publish("note" if m.repeat else "refund")
        history = await m.history(published=True)
        if not m.repeat and not history.turns:
            raise RuntimeError("planted failure")
        earlier = [message for turn in history.turns for message in turn.published]
        await m.reply("+".join(message.name for message in earlier + history.published))


async def handle(job: Job) -> None:
    match job.channel.split(":")[1]:
        case "early":
            pass
        case "finish":
            job.finish()
        case "repeat":
            await repeat(job)
        case "sizes":
            for data in (bytes(LIMIT - 4), bytes(LIMIT - 3), "é" * (LIMIT // 2)):
                try:
                    await job.publish("fits", data)
                except InnkeeperError as error:
                    await job.publish(f"{error.code}/{error.status}")
            job.finish()
        case "feed":
            async for number in job.every(3600):
                await job.publish(f"round{number}")
            await job.publish("running" if await job.sleep(3600) else "stopped")
        case behavior:
            await answer(job, behavior)


async def main() -> None:
    jobs, deliveries = {}, []
    for behavior in os.environ["BEHAVIORS"].split(","):
        job = FakeJob([("question", None)], channel=f"test:{behavior}")
        if behavior == "repeat":
            job = FakeJob([("question", None)] * 2, channel=job.channel, already_published=[("refund", None)])
        (error,) = await asyncio.gather(job.run(handle), return_exceptions=True)
        with contextlib.suppress(asyncio.CancelledError):
            await job.publish("late")
        jobs[behavior] = {"failed": error is not None, "finished": job.finished, "sent": [name for name, _ in job.sent]}
    for fields in ({}, {"seq": 1}, {"seq": 1}):
        body, headers = fake_delivery([{"type": "occupied", "channel": "a", **fields}], secret=os.environ["SECRET"])
        deliveries.append({"body": body.decode(), "headers": headers})
    print(json.dumps({"jobs": jobs, "deliveries": deliveries}))
    await work(handle, group=os.environ["GROUP"], prefix=os.environ["PREFIX"], lease=24)


asyncio.run(main())
