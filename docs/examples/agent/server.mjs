// The web server of the example. It publishes questions and signs tokens for viewers. It has no state, and does not know the agents.
// It also serves the mock of the model.
import { createHmac, randomUUID } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { mockModel } from './mock.mjs'

const { BROKER_URL, BROKER_KEY, PORT } = process.env

// token lets a viewer subscribe to one conversation.
function token(channel) {
  const [kid, secret] = BROKER_KEY.split(':')
  const part = (value) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const now = Math.floor(Date.now() / 1000)
  const text = part({ alg: 'HS256', typ: 'JWT', kid }) + '.' + part({ iat: now, exp: now + 3600, 'x-ably-capability': JSON.stringify({ [channel]: ['subscribe'] }) })
  return text + '.' + createHmac('sha256', secret).update(text).digest('base64url')
}

async function publish(response, channel, message) {
  const headers = { authorization: 'Basic ' + btoa(BROKER_KEY), 'content-type': 'application/json' }
  const published = await fetch(`${BROKER_URL}/channels/${channel}/messages`, { method: 'POST', headers, body: JSON.stringify(message) })
  response.writeHead(published.ok ? 200 : 502).end(JSON.stringify({ channel }))
}

async function serve(request, response) {
  const { pathname, searchParams } = new URL(request.url, 'http://localhost')
  const channel = searchParams.get('channel') || `answer:${randomUUID()}`
  const question = searchParams.get('question') ?? ''
  if (!/^answer:[\w-]+$/.test(channel)) {
    response.writeHead(400).end('unknown conversation')
  } else if (pathname === '/ask') {
    await publish(response, channel, { name: 'question', data: question })
  } else if (pathname === '/cancel') { // question is the serial of the one to cancel
    await publish(response, channel, { name: 'cancel', extras: { headers: { question } } })
  } else if (pathname === '/v1/chat/completions') {
    await mockModel(request, response)
  } else if (pathname === '/stream') { // where to watch a conversation
    const query = new URLSearchParams({ v: '1.2', channels: `[?rewind=100]${channel}`, accessToken: token(channel) })
    response.end(JSON.stringify({ url: `${BROKER_URL}/sse?${query}` }))
  } else {
    response.setHeader('content-type', 'text/html; charset=utf-8').end(await readFile(new URL('index.html', import.meta.url)))
  }
}

createServer((request, response) => serve(request, response).catch((error) => response.writeHead(502).end(error.message)))
  .listen(PORT, '127.0.0.1', () => console.log('ready'))
