// Failure domains, and whether the cluster would survive the loss of each.
import { el, rows, say, section, table, visible } from '../dom.js';
import { count } from '../format.js';
import { nodeName } from '../nodes.js';

/** @typedef {{region?: string, zone?: string, nodes: string[], voters: number, survives_loss: boolean, reason?: string}} Domain */

/** @param {Domain} d */
const domainName = (d) => (!d.zone ? `Region ${d.region}` : d.region ? `Zone ${d.region}/${d.zone}` : d.zone);

/** @param {Domain} d */
const makeRow = (d) => el('tr', {}, el('th', { scope: 'row' }, visible(domainName(d))), el('td'), el('td', { class: 'number' }), el('td', {}, el('span')));

/**
 * @param {HTMLElement} row
 * @param {Domain} d
 */
function updateRow(row, d) {
  const [, nodes, voters, outlook] = row.children;
  say(nodes, d.nodes.map((id) => visible(nodeName(id))).join(', '));
  say(voters, count(d.voters));
  say(outlook.firstChild, d.survives_loss ? 'The cluster survives' : `The cluster does not survive: ${d.reason}`, `state ${d.survives_loss ? 'good' : 'warn'}`);
}

// zones is a section that is hidden while no node has a zone.
export function zones() {
  const list = table('Zones', ['Name', 'Nodes', ['Voters', 'number'], 'If it is lost'], { id: 'zones' });
  const node = section('Zones', {}, list.node);
  node.hidden = true;
  return {
    node,
    /** @param {{zones?: Domain[]}} s */
    show(s) {
      const domains = [...s.zones ?? []].sort((a, b) => (a.region ?? '').localeCompare(b.region ?? '')); // each region, then its zones
      const title = domains.some((d) => d.region) ? 'Regions and zones' : 'Zones';
      node.hidden = !domains.length;
      say(node.firstChild, title);
      list.node.setAttribute('aria-label', title);
      rows(list.body, domains, 'No node has a zone.', domainName, makeRow, updateRow);
    },
  };
}
