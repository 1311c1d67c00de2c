"""A worker for the scenarios in conversations.mjs. README.md describes it."""

import asyncio
import os
from collections.abc import AsyncIterator

import aiohttp

from innkeeper import Job, Message, work


async def call_model(session: aiohttp.ClientSession, question: str) -> aiohttp.ClientResponse:
    """Like the clients of some real models, it has its own error for an abort."""
    try:
        return await session.get(f"{os.environ['MODEL']}/{question}")
    except asyncio.CancelledError:
        raise RuntimeError("the request has ended") from None


async def text(job: Job, response: aiohttp.ClientResponse) -> AsyncIterator[str]:
    async with response:
        async for raw in response.content:
            line = raw.decode().removesuffix("\n")
            if line == "error":
                raise ValueError("planted secret")
            if line == "tool":
                await job.publish("tool")
            else:
                yield line


async def describe_history(m: Message) -> object:
    history = await m.history(limit=int(m.data.split()[1]))
    turns = [f"{turn.question.data} {turn.status} {turn.reply.data if turn.reply else '-'}" for turn in history.turns]
    return {"turns": turns, "more": history.more, "expired": history.expired}


async def main() -> None:
    async def handle(job: Job) -> None:
        name, cancel_own = os.environ.get("NAME", "question"), "CANCEL_OWN" in os.environ
        try:
            async for m in job.messages(name, cancel="cancel", cancel_own=cancel_own, max_attempts=2):
                if m.data.startswith("history"):
                    await m.reply("answer", await describe_history(m))
                elif m.repeat and m.data == "attempt":
                    await m.reply("answer", str(m.attempt))
                elif m.repeat and m.data.startswith("refund"):
                    published, history = await m.published(), await m.history(published=True)
                    await m.reply("answer", f"{published[0].name} after {sum(len(turn.published) for turn in history.turns)}")
                else:
                    await m.reply("answer", text(job, await call_model(session, m.data)))
        finally:
            print(job.channel)

    group, prefix, limit = os.environ["GROUP"], os.environ["PREFIX"], int(os.environ.get("VACATED_MS", "300000")) / 1000
    lease = int(os.environ.get("LEASE_MS", "24000")) / 1000
    finish = int(os.environ.get("FINISH_MS", "1")) / 1000
    idle = int(os.environ.get("IDLE_MS", "0")) / 1000
    wake = ["question"] if idle else []
    async with aiohttp.ClientSession() as session:
        await work(
            handle, group=group, prefix=prefix, lease=lease, finish_timeout=finish, vacated_timeout=limit, wake=wake, idle_timeout=idle
        )


asyncio.run(main())
