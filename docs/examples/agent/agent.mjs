// A worker that runs one agent for each conversation, from when its first viewer arrives until the last one has left.
// The cluster knows which questions have been answered, so the next job, on any worker, continues with the first open one.
import { setTimeout as pause } from 'node:timers/promises'
import { work } from 'innkeeper'

// Put your model here.
async function* model(question, signal) {
  const words = `You asked: ${question} I shall think about it for thirty seconds. `.split(/(?<= )/).concat(Array.from({ length: 120 }, (_, i) => `${i} `))
  for (const word of words) yield pause(250, word, { signal })
}

await work({ group: 'agents', prefix: 'answer:', finishTimeout: 1000 }, async (job) => {
  console.log('started', job.channel)
  job.stopped.then(() => console.log('stopped', job.channel))
  for await (const m of job.messages('question', { cancel: 'cancel' })) await m.reply('answer', model(m.data, m.signal))
})
