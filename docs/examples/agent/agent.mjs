// A worker that runs one agent for each conversation. An answer that has begun is finished even if its last viewer leaves.
// The cluster knows which questions have been answered, so the next job, on any worker, continues with the first open one.
import { work } from 'innkeeper'
import { models } from './models.mjs'

const model = models[process.argv[2]]

await work({ group: 'agents', prefix: 'answer:', finishTimeout: 1000 }, async (job) => {
  console.log('started', job.channel)
  job.stopped.then(() => console.log('stopped', job.channel))
  for await (const m of job.messages('question', { cancel: 'cancel' })) {
    const { turns } = await m.history({ limit: 20 })
    const context = turns.filter(({ status }) => status === 'complete').flatMap(({ question, reply }) => [
      { role: 'user', content: question.data },
      { role: 'assistant', content: reply.data },
    ])
    await m.reply('answer', model([...context, { role: 'user', content: m.data }], m.signal))
  }
})
