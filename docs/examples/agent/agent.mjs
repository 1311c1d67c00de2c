// A worker that runs one agent for each conversation, from when its first viewer arrives until the last one has left.
// An agent reads questions from the channel. Its token is passive, so it does not keep the channel occupied.
//
// Each answer is one message that grows, and the channel's history is the agent's only state. The next job, on any worker,
// therefore continues an answer where this one stops.
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import Ably from 'ably'
import { work } from 'innkeeper'

// model continues an answer. Put yours here: give it the question and what was written already.
async function* model(question, written) {
  const words = `You asked: ${question} I shall think about it for sixty seconds. `.split(/(?<= )/).concat(Array.from({ length: 240 }, (_, i) => `${i} `))
  for (const word of words.slice(written.split(' ').length - 1)) {
    await pause(250)
    yield word
  }
}

// answer answers the latest question, and returns early if the signal is aborted.
async function answer(channel, signal) {
  const { items } = await channel.history() // newest first
  const question = items.find((message) => message.name === 'question')
  if (!question) return
  // An answer names its question, because a newer question can arrive just before the answer's first word.
  const extras = { headers: { question: question.serial } }
  let { serial, data: written = '' } = items.find((message) => message.extras?.headers?.question === question.serial) ?? {}
  for await (const data of model(question.data, written)) {
    if (signal.aborted) return
    if (serial) await channel.appendMessage({ serial, data })
    else serial = (await channel.publish({ name: 'answer', data, extras })).serials[0]
  }
}

// An error ends the job, and the library starts it again.
await work({ group: 'agents', prefix: 'answer:' }, async (job) => {
  console.log('started', job.channel)
  const client = new Ably.Realtime({ ...job.clientOptions, logLevel: 0 })
  const channel = client.channels.get(job.channel)
  let turn // aborted by the next question, or when the job is stopped
  job.stopped.then(() => turn?.abort())
  try {
    await channel.subscribe('question', () => turn?.abort()) // before reading the history, so that no question is missed
    while (!job.reason) {
      turn = new AbortController()
      await Promise.all([once(turn.signal, 'abort'), answer(channel, turn.signal)])
    }
  } finally {
    client.close()
    console.log('stopped', job.channel)
  }
})
