// The rules of an app, which send events to targets.
import { collection } from '../collection.js';
import { change, path } from '../control.js';
import { el, name, visible } from '../dom.js';
import { link } from '../router.js';

const sources = { 'channel.state': 'occupied and vacated', 'channel.lifecycle': 'opened and closed', 'channel.message': 'messages', 'channel.presence': 'presence', 'channel.members': 'members added and removed', 'channel.occupancy': 'occupancy', limits: 'limits met', 'channel.before_publish': 'check messages before they are published' };

const levels = { healthy: 'good', failing: 'bad', paused: 'bad' };

// generateSecret sets a random signing secret and returns a notice that shows it.
async function generateSecret(app, rule) {
  const secret = `whsec_${btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(24))))}`;
  await change('PATCH', path('apps', app, 'rules', rule.id), { target: { secrets: [secret] } });
  return el('p', { class: 'notice' }, 'Copy this signing secret now. It is not shown again: ', el('code', { class: 'name secret' }, secret));
}

export const rules = (app) => collection({
  where: path('apps', app, 'rules'), query: '?dialects=true', one: 'rule',
  about: 'A rule delivers the events of selected channels to a target, such as your backend.',
  columns: [
    ['Rule', (r) => (r.enabled === false || r.problem ? name(r.id) : el('a', { href: link('targets', { app, rule: r.id }) }, name(r.id)))],
    ['Events', (r) => visible(r.source)], ['Channels', (r) => name(r.channels || 'all'), 'minor'], ['Target', (r) => name(r.target?.url ?? '–')],
    ['State', (r) => el('span', { class: `state ${r.problem ? 'bad' : r.enabled === false ? 'warn' : 'good'}` }, r.problem ? visible(r.problem) : r.enabled === false ? 'disabled' : 'enabled')],
    ['Health', (r) => (r.enabled === false || r.problem || !r.health ? '–' : el('span', {}, el('span', { class: `state ${levels[r.health.state] ?? 'warn'}` }, r.health.state), ' · ', el('a', { href: link('deliveries', { app, rule: r.id }) }, 'Attempts')))],
  ],
  made: (r) => r.warning?.includes('no signing secret') && ' It has no signing secret, so your backend cannot verify its requests. Use Generate secret below.',
  actions: [['Generate secret', (r) => generateSecret(app, r), undefined, (r) => r.health?.unsigned]],
  fields: [
    { name: 'id', label: 'Id', kind: 'text', hint: 'generated if empty', once: true },
    { name: 'source', label: 'Events', kind: 'choice', options: Object.entries(sources).map(([id, text]) => [id, `${id}: ${text}`]) },
    { name: 'channels', label: 'Channels', kind: 'text', hint: 'all', about: 'A regular expression (RE2) on the name, such as ^chat:.' },
    { name: 'target.url', label: 'Target', kind: 'text', hint: 'URL of your backend', needed: true, about: 'http, https, grpc or grpcs. A password and query values are shown as xxxxx, and are kept unless you change the URL.' },
    { name: 'target.format', label: 'Format', kind: 'choice', options: [['', 'default'], ['innkeeper'], ['cloudevents'], ['centrifugo'], ['ably']], about: 'By default innkeeper, and centrifugo for state events over gRPC.' },
    { name: 'target.secrets', label: 'Signing secrets', kind: 'lines', hint: 'whsec_…, one per line', about: 'Secrets are never displayed. Leave this empty to keep the current ones.' },
    { name: 'target.headers', label: 'Headers', kind: 'json', merged: true, hint: '{"Authorization": "Bearer …"}' },
    { name: 'enabled', label: 'Enabled', kind: 'check', start: true, about: 'Events that occur while a rule is disabled are not delivered later, except for messages and presence changes that are still retained.' },
  ],
});
