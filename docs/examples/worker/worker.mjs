// A worker of the group "clock". Start it several times: each occupied channel is assigned to one of the copies.
import { setTimeout as pause } from 'node:timers/promises'
import { work } from 'innkeeper'

// The handler runs while a channel is occupied. Replace it with your own job.
await work({ group: 'clock', prefix: 'clock:' }, async (job) => {
  console.log('started', job.channel)
  try {
    for (;;) {
      await publishTime(job)
      await pause(1000, undefined, { signal: job.signal }) // throws when the job is stopped
    }
  } finally {
    console.log('stopped', job.channel)
  }
})

async function publishTime({ url, channel, token, signal }) {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const body = JSON.stringify({ name: 'time', data: new Date().toISOString() })
  const response = await fetch(`${url}/channels/${encodeURIComponent(channel)}/messages`, { method: 'POST', headers, body, signal })
  const text = await response.text()
  if (!response.ok) throw new Error(text) // the job is started again after a backoff
}
