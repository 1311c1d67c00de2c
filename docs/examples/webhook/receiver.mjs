// Starts a clock when a channel is occupied, and stops it when the channel is vacated.
// Its clocks end with the process. For jobs that must survive a restart, use a worker group, as the worker example does.
import { createServer } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { SignatureError, receive } from 'innkeeper'

const { BROKER_URL, BROKER_KEY, WEBHOOK_SECRET, PORT } = process.env
const clocks = new Map() // channel → timer

function handle({ type, channel }) {
  if (type === 'occupied' && !clocks.has(channel)) {
    clocks.set(channel, setInterval(() => publishTime(channel).catch(console.error), 1000))
    console.log('started', channel)
  } else if (type === 'vacated' && clocks.has(channel)) {
    clearInterval(clocks.get(channel))
    clocks.delete(channel)
    console.log('stopped', channel)
  }
}

async function publishTime(channel) {
  const headers = { authorization: `Basic ${btoa(BROKER_KEY)}`, 'content-type': 'application/json' }
  const body = JSON.stringify({ name: 'time', data: new Date().toISOString() })
  const response = await fetch(`${BROKER_URL}/channels/${encodeURIComponent(channel)}/messages`, { method: 'POST', headers, body })
  const text = await response.text()
  if (!response.ok) throw new Error(text)
}

createServer(async (request, response) => {
  try {
    await receive(await buffer(request), request.headers, { secrets: WEBHOOK_SECRET }, handle)
    response.writeHead(204).end()
  } catch (error) {
    console.error(error.message)
    response.writeHead(error instanceof SignatureError ? 401 : 500).end() // the node sends the events again
  }
}).listen(PORT, '127.0.0.1', () => console.log('ready'))
