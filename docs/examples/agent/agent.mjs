// A worker that answers the questions of all conversations. An answer is finished even if its last viewer leaves.
// The cluster knows which questions have been answered, so any worker can continue with the first open one.
import { answer } from 'innkeeper'
import { models } from './models.mjs'

const model = models[process.argv[2]]
const maxAttempts = Number(process.env.MAX_ATTEMPTS) || undefined

// The short finishTimeout lets Ctrl-C end the example quickly.
await answer({ group: 'agents', prefix: 'answer:', maxAttempts, finishTimeout: 1000 }, async (m) => {
  console.log('answering on', m.channel)
  const { turns } = await m.history({ limit: 20 })
  const context = turns.filter(({ status }) => status === 'complete').flatMap(({ question, reply }) => [
    { role: 'user', content: question.data },
    { role: 'assistant', content: reply.data },
  ])
  return model([...context, { role: 'user', content: m.data }], m.signal)
})
