"""A worker for the scenario "loops". It repeats each question, unless that names another behavior."""

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator

from innkeeper import FakeJob, Job, work


async def stall(fails: bool) -> AsyncIterator[str]:
    yield "first"
    await asyncio.sleep(0.1 if fails else 3600)
    raise ValueError("planted failure")


async def handle(job: Job) -> None:
    async for m in job.messages("question", cancel="cancel"):
        if m.data in ("ignore", "abort"):
            print(m.data)
        if m.data == "secret":
            await job.publish("note", m.data)
        if m.data == "abort":
            await m.cancelled.wait()
            raise ValueError("aborted")
        if m.data == "apologize":
            try:
                await m.reply("answer", stall(True))
            except ValueError:
                await m.reply("answer", "sorry")
        elif m.data != "ignore":
            await m.reply("answer", stall(False) if m.data == "endless" and not job.final_run else m.data)


async def main() -> None:
    fake = FakeJob([("question", None), ("cancel", None), ("other", None), ("question", [1])])
    await handle(fake)
    assert (fake.sent, await fake.stopped) == ([("answer", [1])], "vacated")
    recalling = FakeJob([("question", data) for data in "abc"])
    async for m in recalling.messages():
        history = await m.history(limit=1)
        await m.reply("answer", "".join(turn.reply.data for turn in history.turns if turn.reply) + m.data + "+" * history.more)
    assert [data for _, data in recalling.sent] == ["a", "ab", "abc+"]
    interrupted = FakeJob([("question", None)])
    async for m in interrupted.messages():
        interrupted.stop()
        with contextlib.suppress(asyncio.CancelledError):
            await m.reply("answer", "sorry")
    assert not interrupted.sent
    await work(handle, group=os.environ["GROUP"], prefix=os.environ["PREFIX"], final_runs=True, vacated_timeout=0, lease=24)


asyncio.run(main())
