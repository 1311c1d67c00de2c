// A worker of the group "clock". Start it several times: each occupied channel is assigned to one of the copies.
import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'

const { INNKEEPER_URL, INNKEEPER_KEY } = process.env

const post = (path, authorization, body, signal) =>
  fetch(INNKEEPER_URL + path, { method: 'POST', headers: { authorization, 'content-type': 'application/json' }, body: JSON.stringify(body), signal })

// work runs until signal is aborted. Put your own here: this one publishes the time.
async function work({ channel, token }, signal) {
  for (;;) {
    const message = { name: 'time', data: new Date().toISOString() }
    await post(`/channels/${encodeURIComponent(channel)}/messages`, `Bearer ${token}`, message, signal).then((r) => r.text(), () => {})
    await pause(1000, undefined, { signal })
  }
}

const path = `/worker-groups/clock/workers/${randomUUID()}`
const jobs = new Map() // fencing token → { controller, done }
const release = [] // assignments whose work has ended, until the cluster has confirmed that
let cursor = 0, leaseEnds = Infinity, leaseTimer

function start(assignment) {
  const { channel, fencing_token } = assignment
  const controller = new AbortController()
  console.log('started', channel)
  const done = work(assignment, controller.signal).then(() => ({ outcome: 'finished' }), (error) => ({ outcome: 'failed', error: error.message })).then((result) => {
    jobs.delete(fencing_token)
    release.push({ fencing_token, ...(!controller.signal.aborted && result) })
    console.log('stopped', channel)
  })
  jobs.set(fencing_token, { controller, done })
}

const stopAll = () => Promise.all([...jobs.values()].map((job) => (job.controller.abort(), job.done)))

for (;;) {
  if (performance.now() >= leaseEnds) { // the channels may belong to another worker by now
    await stopAll()
    cursor = 0
    leaseEnds = Infinity
  }
  const sent = performance.now(), releasing = release.slice(0, 1000)
  try {
    const response = await post(path, 'Basic ' + btoa(INNKEEPER_KEY), { prefix: 'clock:', cursor, release: releasing, wait: true }, AbortSignal.timeout(3000))
    const update = await response.json()
    if (response.status === 410) leaseEnds = 0
    if (!response.ok) throw new Error(update.error.message)
    const renewedUntil = sent + update.lease_ms - 1000 // leaves a second for stopping
    if (performance.now() >= Math.min(leaseEnds, renewedUntil)) continue
    leaseEnds = renewedUntil
    clearTimeout(leaseTimer)
    leaseTimer = setTimeout(stopAll, leaseEnds - performance.now())
    if (cursor === 0) console.log('ready')
    cursor = update.cursor
    release.splice(0, releasing.length)
    update.start.forEach(start)
    for (const { fencing_token } of update.stop) {
      if (jobs.has(fencing_token)) jobs.get(fencing_token).controller.abort()
      else release.push({ fencing_token })
    }
  } catch (error) {
    console.error(error.message)
    await pause(200)
  }
}
