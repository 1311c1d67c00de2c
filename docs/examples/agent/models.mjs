// Two ways to stream text from a model. Both packages read OPENAI_BASE_URL and OPENAI_API_KEY.
import { openai } from '@ai-sdk/openai'
import { streamText } from 'ai'
import OpenAI from 'openai'

/** @typedef {{ role: 'user' | 'assistant', content: string }} Prompt */

const model = process.env.MODEL ?? 'gpt-4o-mini'
const maxRetries = 0 // the job repeats a failed attempt
const client = new OpenAI({ maxRetries })

/**
 * @param {Prompt[]} messages
 * @param {AbortSignal} signal
 */
async function* withOpenai(messages, signal) {
  let finished = false
  for await (const chunk of await client.chat.completions.create({ model, messages, stream: true }, { signal })) {
    finished ||= Boolean(chunk.choices[0]?.finish_reason)
    yield chunk.choices[0]?.delta.content
  }
  if (!finished) throw new Error('the stream has ended without a finish reason')
}

/**
 * It reads fullStream, because textStream hides errors.
 * @param {Prompt[]} messages
 * @param {AbortSignal} abortSignal
 */
async function* withAi(messages, abortSignal) {
  const { fullStream } = streamText({ model: openai.chat(model), messages, abortSignal, maxRetries, onError() {} })
  let finished = false
  for await (const part of fullStream) {
    if (part.type === 'error') throw part.error
    if (part.type === 'text-delta') yield part.text
    if (part.type === 'finish') finished = Boolean(part.rawFinishReason)
  }
  if (!finished) throw new Error('the stream has ended without a finish reason')
}

export const models = { openai: withOpenai, ai: withAi }
