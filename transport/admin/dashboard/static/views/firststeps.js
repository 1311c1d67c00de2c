// The next steps on an installation that no client has used yet.
import { repeat } from '../api.js';
import { adminFlag, command, shellWord, urlFlag } from '../commands.js';
import { el, note, section, sync } from '../dom.js';
import { installation, survey } from '../installation.js';
import { user } from '../session.js';

/** @typedef {{title: string, text: string, line: string, done: boolean}} Step */

/** @type {(summary: any, figure: string) => boolean} */
const anyNodeHas = (summary, figure) => summary.members.some((/** @type {any} */ m) => m.figures?.[figure] > 0);

/** @param {any} s a summary */
export const isUnused = (s) => !s.last_seq && !s.stale && !['connections', 'channels_open', 'messages_in'].some((figure) => anyNodeHas(s, figure));

/**
 * @param {any} s a summary
 * @param {string} chosen
 * @returns {Step[]}
 */
function stepsOf(s, chosen) {
  const isID = /^\w[\w-]*$/.test(chosen); // it comes from the address, and must not become a flag of the command
  const existing = isID ? chosen : installation.apps?.[0], app = shellWord(existing ?? 'my-app');
  const admin = adminFlag(), client = `${urlFlag(s)} --key KEY`, subscribed = s.last_seq > 0;
  const hasRule = (s.rules?.rules ?? []).some((/** @type {{app: string}} */ r) => r.app === existing);
  return [
    { title: 'Create an app', text: 'An app has its own channels, keys and rules.', line: `apps create ${app} ${admin}`, done: Boolean(existing) },
    { title: 'Get an API key', text: 'Use a key that you already have, or create one. Put the whole key, including its secret, in place of KEY below.', line: `keys create ${app} ${admin}`, done: subscribed },
    { title: 'Subscribe to a channel', text: 'The first subscriber makes the channel occupied, and it appears on this page.', line: `subscribe chat:hello ${client}`, done: subscribed },
    { title: 'Publish a message', text: 'Run this in a second terminal.', line: `publish chat:hello hello ${client}`, done: anyNodeHas(s, 'messages_in') },
    {
      title: 'Notify your backend', text: 'A rule calls your webhook when a channel becomes occupied or is vacated.',
      line: `rules create ${app} state source=channel.state target.url=WEBHOOK_URL ${admin}`, done: hasRule,
    },
  ];
}

/** @param {Step} step */
const item = ({ title, text, line, done }) => el('li', { class: done && 'done' }, el('h3', {}, title, done && el('small', {}, ' Done')), !done && [note(text), command(`innkeeper ${line}`)]);

/**
 * Once shown, the steps stay until the view is left, so that they can be completed.
 * @param {string} app
 */
export function firstSteps(app) {
  const list = el('ol', { class: 'steps' }), token = note('Commands with --admin read your admin token from the variable INNKEEPER_ADMIN_TOKEN.');
  const node = section('Get started', { id: 'first-steps', hidden: true }, list, token);
  const polling = repeat(async () => installation.apps?.length !== 0 || survey(), 2000);
  return {
    node,
    end: polling.end,
    /** @param {any} s a summary */
    show(s) {
      node.hidden &&= !isUnused(s);
      token.hidden = !user.tokens;
      if (!node.hidden) sync(list, stepsOf(s, app), JSON.stringify, item);
    },
  };
}
