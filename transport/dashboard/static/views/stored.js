// What this node has on disk of namespaces with persist, and what it still fetches from other nodes.
import { read, repeat } from '../api.js';
import { cells, el, name, note, rows, say, section, table } from '../dom.js';
import { bytes, count } from '../format.js';
import { link } from '../router.js';

// stored shows nothing while no namespace has persist.
export function stored() {
  const state = note();
  const list = table('Stored messages', ['App', 'Namespace', ['Channels', 'number'], ['Publishes', 'number'], ['Size', 'number', 'Before compression']], { id: 'stored' });
  const largest = table('Channels with most stored messages', ['Channel', 'App', ['Publishes', 'number'], ['Size', 'number', 'Before compression']], { id: 'stored-channels' });
  const node = section('Stored messages', { hidden: true }, state, list.node, largest.node);

  function show(page) {
    node.hidden = !page.disk_bytes && !page.messages.length;
    const lacks = page.partitions_lacking;
    say(state, [`This node has ${bytes(page.disk_bytes)} on disk.`,
      lacks && `It still fetches older messages of ${count(lacks)} ${lacks === 1 ? 'partition' : 'partitions'} from other nodes; ${bytes(page.fetched_bytes)} have arrived since its start.`,
      page.refusing && 'It is rejecting new messages because its disk is almost full or too slow.'].filter(Boolean).join(' '), page.refusing ? 'note bad' : 'note');
    rows(list.body, page.messages.sort((a, b) => b.bytes - a.bytes), 'Nothing is stored.', (m) => JSON.stringify([m.app, m.namespace]),
      (m) => el('tr', {}, el('td', {}, el('a', { href: link('app', { id: m.app, part: 'namespaces' }) }, name(m.app))), el('td', {}, name(`${m.namespace}:`)), ...Array.from({ length: 3 }, () => el('td', { class: 'number' }))),
      (row, m) => cells(row, 2, [count(m.channels), count(m.publishes), bytes(m.bytes)]));
    rows(largest.body, page.largest_channels ?? [], 'Nothing is stored.', (c) => JSON.stringify([c.app, c.channel]),
      (c) => el('tr', {}, el('td', {}, el('a', { href: link('channel', { app: c.app, channel: c.channel }) }, name(c.channel))), el('td', {}, name(c.app)), ...Array.from({ length: 2 }, () => el('td', { class: 'number' }))),
      (row, c) => cells(row, 2, [count(c.publishes), bytes(c.bytes)]));
  }

  const polling = repeat(async (signal) => {
    try {
      const page = await read('../messages?channels=10', signal);
      if (!signal.aborted) show(page);
    } catch {
      return false; // an older node; the view says by itself when this one is lost
    }
  }, 5000);
  return { node, end: polling.end };
}
