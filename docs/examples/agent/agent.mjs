// An agent for one conversation. innkeeper work starts it when the first viewer arrives, and stops it when the last one has left.
// It reads questions from the channel. Its token is passive, so it does not keep the channel occupied.
//
// Each answer is one message that grows, and the channel's history is the agent's only state. The next process, on any worker,
// therefore continues an answer where this one stops.
import { setTimeout as pause } from 'node:timers/promises'

const { INNKEEPER_URL, INNKEEPER_CHANNEL, INNKEEPER_TOKEN } = process.env
const messages = `/channels/${encodeURIComponent(INNKEEPER_CHANNEL)}/messages`

// model continues an answer. Put yours here: give it the question and what was written already.
async function* model(question, written) {
  const words = `You asked: ${question} I shall think about it for sixty seconds. `.split(/(?<= )/).concat(Array.from({ length: 240 }, (_, i) => `${i} `))
  for (const word of words.slice(written.split(' ').length - 1)) {
    await pause(250)
    yield word
  }
}

// An error ends the process, and innkeeper work starts it again.
async function broker(method, path, body) {
  const headers = { authorization: `Bearer ${INNKEEPER_TOKEN}`, 'content-type': 'application/json' }
  const response = await fetch(INNKEEPER_URL + path, { method, headers, body: body && JSON.stringify(body) })
  if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`)
  return response
}

let questions = 0 // counts those that have arrived on the stream

// answer answers the latest question, and returns early if another one arrives.
async function answer() {
  const asked = questions
  const history = await (await broker('GET', messages)).json() // newest first
  const at = history.findIndex((message) => message.name === 'question')
  if (at < 0) return
  // An answer names its question, because a newer question can arrive just before the answer's first word.
  const { data: question, serial: questionSerial } = history[at]
  let { serial, data: written = '' } = history.find((message) => message.extras?.headers?.question === questionSerial) ?? {}
  console.log('writing')
  for await (const piece of model(question, written)) {
    if (questions !== asked) return
    if (serial) await broker('PATCH', `${messages}/${encodeURIComponent(serial)}`, { action: 5, data: piece }) // 5 appends
    else serial = (await (await broker('POST', messages, { name: 'answer', data: piece, extras: { headers: { question: questionSerial } } })).json()).serials[0]
  }
}

// Subscribe first and read the history afterwards, so that no question is missed.
const stream = await broker('GET', `/event-stream?${new URLSearchParams({ v: '1.2', channel: INNKEEPER_CHANNEL, separator: '\n' })}`)
let answering = answer(), rest = ''
for await (const text of stream.body.pipeThrough(new TextDecoderStream())) {
  const lines = (rest + text).split('\n')
  rest = lines.pop()
  if (lines.some((line) => line && JSON.parse(line).data?.name === 'question')) {
    questions++
    answering = answering.then(answer)
  }
}
throw new Error('the stream has ended')
