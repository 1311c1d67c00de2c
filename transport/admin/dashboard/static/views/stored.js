// The stored messages of the cluster, by namespace, by channel and by node.
import { repeat } from '../api.js';
import { eachNode } from '../cluster.js';
import { cells, el, name, note, rows, say, section, table } from '../dom.js';
import { bytes, count } from '../format.js';
import { nodeLink } from '../nodes.js';
import { channelLink, link } from '../router.js';

const namespacesShown = 20;

const numbers = (n) => Array.from({ length: n }, () => el('td', { class: 'number' }));
const total = (list, field) => list.reduce((sum, item) => sum + item[field], 0);
const grouped = (list, key) => [...list.reduce((groups, item) => groups.set(key(item), [...groups.get(key(item)) ?? [], item]), new Map()).values()];
const namespaceKey = (m) => JSON.stringify([m.app, m.namespace]);
const channelKey = (c) => JSON.stringify([c.app, c.channel]);

function condition(page) {
  const lacks = page.partitions_lacking;
  if (page.refusing) return 'Rejecting new messages: the disk is almost full or too slow';
  return lacks ? `Fetching ${count(lacks)} ${lacks === 1 ? 'partition' : 'partitions'}; ${bytes(page.fetched_bytes)} so far` : 'OK';
}

// stored shows nothing while no namespace sets persist.
export function stored(world) {
  const state = note();
  const size = ['Size', 'number', 'Before compression'];
  const list = table('Stored messages', ['App', 'Namespace', ['Channels', 'number'], ['Publishes', 'number'], size], { id: 'stored', stacked: true });
  const largest = table('Channels with most stored messages', ['Channel', 'App', ['Publishes', 'number'], size], { id: 'stored-channels', stacked: true });
  const byNode = table('Disks of the nodes', ['Node', ['Publishes', 'number'], size, ['On disk', 'number'], 'State'], { id: 'stored-nodes', stacked: true });
  const node = section('Stored messages', { hidden: true }, state, list.node, largest.node, byNode.node);

  function show({ pages, warning }) {
    const all = pages.flatMap((page) => page.messages);
    node.hidden = !total(pages, 'disk_bytes') && !all.length;
    const partial = pages.some((page) => page.total?.namespaces > page.messages.length) ? 'Only the largest namespaces of each node are counted below. ' : '';
    say(state, `The cluster has ${bytes(total(pages, 'disk_bytes'))} on disk. The totals count every replica. ${partial}${warning}`.trim(), warning ? 'note bad' : 'note');
    const namespaces = grouped(all, namespaceKey)
      .map((same) => ({ ...same[0], channels: total(same, 'channels'), publishes: total(same, 'publishes'), bytes: total(same, 'bytes') }));
    const empty = warning ? 'The nodes that answered store nothing.' : 'Nothing is stored.';
    rows(list.body, namespaces.sort((a, b) => b.bytes - a.bytes).slice(0, namespacesShown), empty, namespaceKey,
      (m) => el('tr', {}, el('td', {}, el('a', { href: link('app', { id: m.app, part: 'namespaces' }) }, name(m.app))), el('td', {}, name(`${m.namespace}:`)), ...numbers(3)),
      (row, m) => cells(row, 2, [count(m.channels), count(m.publishes), bytes(m.bytes)]));
    const channels = grouped(pages.flatMap((page) => page.largest_channels ?? []).sort((a, b) => b.bytes - a.bytes), channelKey).map((replicas) => replicas[0]);
    rows(largest.body, channels.slice(0, 10), empty, channelKey,
      (c) => el('tr', {}, el('td', {}, channelLink(c.app, c.channel)), el('td', {}, name(c.app)), ...numbers(2)),
      (row, c) => cells(row, 2, [count(c.publishes), bytes(c.bytes)]));
    rows(byNode.body, pages, '', (page) => page.node, (page) => el('tr', {}, el('td', {}, nodeLink(page.node)), ...numbers(3), el('td')),
      (row, page) => cells(row, 1, [count(page.total?.publishes ?? total(page.messages, 'publishes')), bytes(page.total?.bytes ?? total(page.messages, 'bytes')), bytes(page.disk_bytes), condition(page)]));
  }

  let started = Boolean(world.summary);
  const polling = repeat(async (signal) => {
    try {
      const answers = await eachNode(world.summary.members, 'messages', { channels: '10', largest: String(5 * namespacesShown) }, signal);
      if (!signal.aborted) show(answers);
    } catch {
      return false; // no summary yet; the view itself reports a lost connection
    }
  }, 5000);
  const summary = () => {
    if (!started) polling.now();
    started = true;
  };
  return { node, summary, end: polling.end };
}
