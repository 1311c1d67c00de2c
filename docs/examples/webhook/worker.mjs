// Starts a worker when a channel is occupied, and stops it when the channel is vacated.
import { createHmac, timingSafeEqual } from 'node:crypto'
import { createServer } from 'node:http'

const { BROKER_URL, BROKER_KEY, WEBHOOK_SECRET, PORT } = process.env
const headers = { authorization: 'Basic ' + btoa(BROKER_KEY), 'content-type': 'application/json' }

// work is what runs while somebody is there. It returns what ends it. Put your own here: this one publishes the time.
function work(channel) {
  const publish = () => {
    const body = JSON.stringify({ name: 'time', data: new Date().toISOString() })
    fetch(`${BROKER_URL}/channels/${encodeURIComponent(channel)}/messages`, { method: 'POST', headers, body }).catch(console.error)
  }
  const timer = setInterval(publish, 1000)
  return () => clearInterval(timer)
}

const workers = new Map() // channel → what ends its worker
let last = 0 // seq of the last event that was applied
let cluster = '' // where it came from: another cluster numbers its events anew

function start(channel) {
  if (workers.has(channel)) return
  workers.set(channel, work(channel))
  console.log('started', channel)
}

function stop(channel) {
  workers.get(channel)?.()
  if (workers.delete(channel)) console.log('stopped', channel)
}

// sync starts and stops workers as channels are occupied now: at the start, and when events were missed.
async function sync() {
  const occupied = new Set()
  let page = { next: '' }
  do {
    const signal = AbortSignal.timeout(10_000) // requests wait for it
    const answer = await fetch(`${BROKER_URL}/occupied?prefix=clock:&cursor=${encodeURIComponent(page.next)}`, { headers, signal })
    if (!answer.ok) throw new Error(`GET /occupied: ${await answer.text()}`)
    page = await answer.json()
    for (const { channel } of page.channels) occupied.add(channel)
  } while (page.next)
  for (const channel of workers.keys()) if (!occupied.has(channel)) stop(channel)
  occupied.forEach(start)
  last = page.as_of
}

// verified checks a signature as Standard Webhooks defines it. Old requests are refused, so that nobody can replay them.
function verified(headers, body) {
  const { 'webhook-id': id, 'webhook-timestamp': time, 'webhook-signature': signatures = '' } = headers
  if (!(Math.abs(Date.now() / 1000 - time) < 300)) return false
  const key = Buffer.from(WEBHOOK_SECRET.replace('whsec_', ''), 'base64')
  const expected = createHmac('sha256', key).update(`${id}.${time}.`).update(body).digest()
  return signatures.split(' ').some((s) => {
    const given = Buffer.from(s.replace('v1,', ''), 'base64')
    return given.length === expected.length && timingSafeEqual(given, expected)
  })
}

let turn = Promise.resolve() // of the last request: they are applied one after the other, so that no old list undoes later events

async function receive(request) {
  const body = Buffer.concat(await request.toArray())
  if (!verified(request.headers, body)) return 401
  turn = turn.catch(() => {}).then(() => apply(JSON.parse(body).events))
  await turn
  return 204
}

async function apply(events) {
  for (const event of events) {
    const from = event.id.replace(/-\d+$/, '')
    if (event.type === 'gap' || from !== cluster) await sync()
    if (event.type === 'gap') continue
    cluster = from
    if (event.seq <= last) continue // sent again
    if (event.type === 'occupied') start(event.channel)
    if (event.type === 'vacated') stop(event.channel)
    last = event.seq
  }
}

await sync()
createServer((request, response) => {
  receive(request).then((status) => response.writeHead(status).end(), (error) => {
    console.error(error)
    response.writeHead(500).end() // the events come again
  })
}).listen(PORT, '127.0.0.1', () => console.log('ready'))
