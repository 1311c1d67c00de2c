// A worker of the group "clock". Start it several times: each occupied channel is assigned to one of the copies.
import { work } from 'innkeeper'

// The handler runs while a channel is occupied. Replace it with your own job.
await work({ group: 'clock', prefix: 'clock:' }, async (job) => {
  console.log('started', job.channel)
  for await (const round of job.every(1000)) await job.publish('time', `${new Date().toISOString()} (update ${round})`)
  console.log('stopped', job.channel)
})
