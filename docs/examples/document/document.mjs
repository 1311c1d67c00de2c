// A shared document. innkeeper work runs one copy for each document that is open.
//
// Users publish "edit" messages, such as {"at": 0, "remove": 2, "insert": "Hi"}. This process loads the document, applies the edits in the
// channel's order, and publishes the text. It saves when it is stopped.
//
// A saved document includes the serial of its last edit. Whichever process runs next reads the later edits from the channel's history, so
// a process that is killed loses nothing. If no user is left by then, --final-run provides that next process.
import { mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

const { INNKEEPER_URL, INNKEEPER_CHANNEL, INNKEEPER_TOKEN, INNKEEPER_FENCING_TOKEN, INNKEEPER_FINAL_RUN } = process.env
let stopping = Boolean(INNKEEPER_FINAL_RUN), connection
process.on('SIGTERM', () => {
  stopping = true
  connection?.abort()
})

// The store stands in for your database. Each process writes the file named after its fencing token, and the highest token counts. A late
// write by an earlier process therefore changes nothing. Clients choose channel names, so the name is not used as a path.
const directory = join(process.argv[2], createHash('sha256').update(INNKEEPER_CHANNEL).digest('hex'))
const versions = async () => (await readdir(directory)).map(Number).filter(Boolean).sort((a, b) => b - a)

async function load() {
  await mkdir(directory, { recursive: true })
  const [latest] = await versions()
  return latest ? JSON.parse(await readFile(join(directory, `${latest}`), 'utf8')) : { channel: INNKEEPER_CHANNEL, text: '', serial: '' }
}

async function save() {
  const file = join(directory, INNKEEPER_FENCING_TOKEN)
  await writeFile(`${file}.new`, JSON.stringify(doc), { flush: true })
  await rename(`${file}.new`, file)
  for (const old of (await versions()).slice(1)) await rm(join(directory, `${old}`), { force: true })
  console.log(`saved ${doc.text.length} characters`)
}

const messages = `${INNKEEPER_URL}/channels/${encodeURIComponent(INNKEEPER_CHANNEL)}/messages`
const headers = { authorization: `Bearer ${INNKEEPER_TOKEN}`, 'content-type': 'application/json' }

// request retries with a longer timeout, because a load balancer can choose a frozen node. All requests here are safe to repeat.
async function request(url, body, timeout = 2000) {
  try {
    const response = await fetch(url, { method: body ? 'POST' : 'GET', headers, body: JSON.stringify(body), signal: AbortSignal.timeout(timeout) })
    if (!response.ok) throw new Error(await response.text())
    return { result: await response.json(), next: response.headers.get('link')?.match(/<([^>]*)>; *rel="next"/)?.[1] }
  } catch (error) {
    if (error.name !== 'TimeoutError' || timeout > 10_000) throw error
    return request(url, body, 2 * timeout)
  }
}

const publish = (name) => request(messages, { name, data: doc.text, extras: { headers: { serial: doc.serial } } })

// apply ignores a malformed edit. Throwing would make every later process fail on the same message.
function apply(data) {
  try {
    const { at = doc.text.length, remove = 0, insert = '' } = JSON.parse(data)
    if (typeof insert === 'string' && [at, remove].every((n) => Number.isInteger(n) && n >= 0)) doc.text = doc.text.slice(0, at) + insert + doc.text.slice(at + remove)
  } catch {
    console.error('ignored a malformed edit')
  }
}

// catchUp applies the edits after doc.serial. History is listed newest first, and serials sort in the channel's order.
async function catchUp() {
  const missed = []
  for (let url = messages; url;) {
    const { result, next } = await request(url)
    const newer = result.filter((message) => message.serial > doc.serial)
    missed.push(...newer)
    url = newer.length === result.length && next && new URL(next, url)
  }
  for (const { name, data, serial } of missed.reverse()) {
    if (name === 'edit') apply(data)
    doc.serial = serial
  }
}

// follow uses the event stream only as a signal to read the history, so a reconnection can neither skip nor repeat an edit.
async function follow() {
  connection = new AbortController()
  const silence = setTimeout(() => connection.abort(), 25_000) // a node sends a keepalive every 15 seconds
  try {
    const query = new URLSearchParams({ v: '1.2', channel: INNKEEPER_CHANNEL, separator: '\n' })
    const stream = await fetch(`${INNKEEPER_URL}/event-stream?${query}`, { headers, signal: connection.signal })
    if (!stream.ok) throw new Error(await stream.text())
    const events = stream.body.getReader()
    let published
    do {
      silence.refresh()
      await catchUp()
      if (doc.text !== published) await publish('text')
      published = doc.text
    } while (!(await events.read()).done)
  } finally {
    clearTimeout(silence)
    connection.abort()
  }
}

const doc = await load()
console.log(`loaded ${doc.text.length} characters`)
while (!stopping) {
  await follow().catch((error) => stopping || console.error(`reconnecting: ${error.message}`))
  if (!stopping) await pause(250)
}

// Save first, because the cluster may be down. Status 0 means that every edit is saved, so a failure to read the last ones must be fatal.
await save()
const { serial } = doc
await catchUp()
if (doc.serial !== serial) await save()
await publish('saved').catch((error) => console.error(`could not announce the save: ${error.message}`))
