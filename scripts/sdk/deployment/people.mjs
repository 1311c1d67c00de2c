// The users of the deployment, each with a channel of their own, and the checks of what they and the backend have seen.
import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { patience, sdks } from '../site.mjs';

const answerTo = (question) => `You asked: ${question}`;
const answersIn = (texts) => texts.filter((text) => text.startsWith(answerTo('')));

export class People {
  all = [];
  /** @type {Set<string>} the questions whose connection ended before they were confirmed */
  #resent = new Set();

  /** @param {import('./backend.mjs').Backend} backend @param {(text: string) => void} log */
  constructor(backend, log) {
    this.backend = backend;
    this.log = log;
  }

  get present() {
    return this.all.filter(({ left }) => !left);
  }

  /** Connects a number of people for each SDK. @param {string} role @param {number} count @param {number} port */
  arrive(role, count, port) {
    for (const [sdk, open] of Object.entries(sdks)) {
      for (let i = 0; i < count; i++) {
        const id = `${role}-${sdk}${i}`, person = { role, sdk, channel: `presence:${id}`, asked: [], due: [], received: [], left: false, unconfirmed: false };
        let state;
        const client = open(id, port, (change) => {
          this.log(`${id} ${JSON.stringify(change)}`);
          if (sdk !== 'ably' || change[0] === state) return;
          if (state === 'connected' && person.unconfirmed) this.#resent.add(person.asked.at(-1));
          state = change[0];
        }, port);
        client.listen((data) => person.received.push(String(data)));
        this.all.push(Object.assign(person, client));
      }
    }
  }

  /** @param {string} role */
  leave(role) {
    this.check();
    for (const person of this.present.filter((p) => p.role === role)) {
      person.left = true;
      person.close();
    }
  }

  /**
   * Everybody asks a question. Pusher and Centrifugo clients cannot name a message "question", so the backend publishes theirs.
   * They do not resume either, so an answer during a fault may reach only their history.
   * @param {{duringFault?: boolean}} options
   */
  async ask({ duringFault = false } = {}) {
    const errors = [];
    for (const person of this.present) {
      const data = `${person.channel} at ${Date.now()}`, message = { name: 'question', data }, onLost = () => this.#resent.add(data);
      person.asked.push(data);
      person.unconfirmed = true;
      if (!duringFault || person.sdk === 'ably') person.due.push(answerTo(data));
      const sent = person.publish?.(message) ?? this.backend.request(`/channels/${person.channel}/messages`, { body: { ...message, id: data }, onLost });
      sent.catch((error) => errors.push(`${data}: ${error}`)).then(() => (person.unconfirmed = false));
    }
    await this.until('questions were not confirmed', [], () => this.present.filter((p) => p.unconfirmed).map((p) => p.channel));
    assert.deepEqual(errors, [], 'questions were refused');
    await this.until('answers have not arrived', [], () => this.present.flatMap((p) => p.due.filter((answer) => !p.received.includes(answer))));
  }

  /** Checks what must hold at any time. */
  check() {
    const endings = this.backend.events.filter(({ type }) => ['vacated', 'member_removed'].includes(type));
    assert.deepEqual(endings.filter((e) => this.present.some((p) => p.channel === e.channel)), [], 'people who stayed were reported as gone');
    const answers = answersIn(this.all.flatMap((p) => p.received));
    assert.deepEqual(answers.filter((answer, i) => answers.indexOf(answer) !== i), [], 'questions were answered twice');
  }

  /**
   * Waits for a value, and fails as soon as a check does.
   * @param {string} complaint @param {unknown} want @param {() => unknown} look
   */
  async until(complaint, want, look) {
    for (const end = Date.now() + patience; ; await delay(500)) {
      const got = await look();
      this.check();
      try {
        return assert.deepEqual(got, want, complaint);
      } catch (error) {
        if (Date.now() > end) throw error;
      }
    }
  }

  connected() {
    return this.until('people are not subscribed', [], () => this.present.filter((p) => !p.subscribed()).map((p) => p.channel));
  }

  /** Waits until exactly those who are present have a job and an occupied channel. */
  async settled() {
    const channels = this.present.map((p) => p.channel).sort();
    await this.connected();
    await this.until("the receiver's channels are not those in use", channels, () => [...this.backend.occupied].sort());
    await this.until("the worker's jobs are not those in use", channels, () => this.backend.jobs());
  }

  /** Waits until history has one answer to each question, in order. @param {string} [url] of another cluster */
  async answered(url) {
    for (const { channel, asked } of this.present) {
      await this.until(`the history of ${channel} does not have one answer to each question`, asked.map(answerTo), async () => {
        const messages = await this.backend.request(`/channels/${channel}/messages?direction=forwards`, { url });
        return answersIn(messages.map(({ data }) => data));
      });
    }
  }

  /** Returns the clients' own count. */
  count() {
    const asked = this.all.flatMap((p) => p.asked);
    return { asked: asked.length, received: this.all.flatMap((p) => p.received).length, resent: asked.filter((question) => this.#resent.has(question)).length };
  }

  /** Returns a function that forgets the questions and deliveries from now until its call, as a restore does. */
  checkpoint() {
    const saved = new Map(this.all.map((p) => [p, structuredClone({ asked: p.asked, due: p.due, received: p.received })]));
    return () => this.all.forEach((p) => Object.assign(p, saved.get(p) ?? { asked: [], due: [], received: [] }));
  }
}
