// The namespaces of an app.
import { collection } from '../collection.js';
import { look, path } from '../control.js';
import { allows } from '../credentials.js';
import { name, visible } from '../dom.js';
import { user } from '../session.js';

// The setting of the configuration that applies while a field is empty.
const inherited = { vacated_delay: 'state_events.vacated_delay', loss_grace: 'state_events.loss_grace', presence_members: 'channels.presence_members' };

/**
 * Makes the values in effect the placeholders of the fields. Only an admin can read them.
 * @param {{name: string}[]} fields
 */
async function withValuesInEffect(fields) {
  if (!allows(user.role, 'admin')) return fields;
  const { settings } = await look('configuration/effective?limit=1');
  const values = new Map(settings.map((/** @type {string} */ line) => line.split(/\s+/)));
  return fields.map((f) => (values.has(inherited[f.name]) ? { ...f, hint: `${values.get(inherited[f.name])}, from the configuration` } : f));
}

/**
 * Leaves out the zeros at the end of a duration in Go's format, such as 720h0m0s.
 * @param {string | undefined} duration
 */
const brief = (duration) => duration?.replace(/(?<=\dh)0m0s$|(?<=\dm)0s$/, '');

const stores = (n) => Boolean(n.persist || n.persist_messages || n.persist_bytes || n.persist_last);

export const namespaces = (app) => collection({
  where: path('apps', app, 'namespaces'), one: 'namespace',
  about: 'A namespace overrides settings for channels whose names start with its ID and a colon. Empty fields use the node’s configuration.',
  columns: [['Namespace', (n) => name(`${n.id}:`)], ['Occupied by', (n) => visible(n.occupied_by ?? 'subscribers')], ['Vacated delay', (n) => visible(brief(n.vacated_delay) ?? '–')], ['Presence members', (n) => visible(n.presence_members ?? '–'), 'minor'], ['Mutable messages', (n) => (n.mutable_messages ? 'yes' : 'no'), 'minor'], ['On disk', (n) => visible(brief(n.persist) ?? (stores(n) ? 'yes' : 'no'))]],
  loses: (n) => `Its settings are lost, and its channels use the node’s configuration.${stores(n) ? ' Their stored history is hidden, and new messages are not stored.' : ''}`,
  fields: () => withValuesInEffect([
    { name: 'id', label: 'Id', kind: 'text', hint: 'such as chat', needed: true, once: true, about: 'The part of a channel’s name before the first colon.' },
    { name: 'occupied_by', label: 'Occupied by', kind: 'choice', options: [['', 'subscribers (default)'], ['subscribers'], ['connections']] },
    { name: 'vacated_delay', label: 'Vacated delay', kind: 'duration', hint: 'such as 5s', about: 'How long a channel stays occupied after its last subscriber leaves.' },
    { name: 'loss_grace', label: 'Loss grace', kind: 'duration', hint: 'such as 75s', about: 'How long a channel waits for a client whose connection breaks.' },
    { name: 'presence_members', label: 'Maximum presence members', kind: 'number', hint: 'such as 200' },
    { name: 'persist', label: 'Keep messages on disk for', kind: 'duration', hint: 'such as 72h', about: 'Stored messages survive a restart of all nodes.' },
    { name: 'mutable_messages', label: 'Messages can be updated, deleted and annotated', kind: 'check' },
  ]),
});
