// The page on which a customer sees its own usage. Its token is in the fragment of the address, which no server receives.
import { el, visible } from './dom.js';
import { appsOf, usageReport } from './usagereport.js';

const patience = 15_000; // ms for one response
const params = Object.fromEntries(new URLSearchParams(location.hash.slice(1)));

/** @param {string} path */
async function read(path) {
  if (!params.token) throw new Error('the address has no token; open this page through the link from your provider');
  const response = await fetch(path, { headers: { authorization: `Bearer ${params.token}` }, signal: AbortSignal.timeout(patience) });
  if (response.ok) return response.headers.has('content-disposition') ? response.blob() : response.json();
  if (response.status === 401) throw new Error('the link has expired or was revoked; get a new one from your provider');
  const message = (await response.json().catch(() => null))?.error?.message ?? `the server returned status ${response.status}`;
  throw Object.assign(new Error(message), { status: response.status });
}

const heading = el('h1', {}, 'Usage'), suspended = el('p', { class: 'notice bad', hidden: true }, 'This account is suspended, so its apps refuse all clients.');
const report = usageReport(params, { read, id: params.token?.split('.')[1] ?? '', usage: 'usage?', stats: 'stats', limits: 'limits', statements: 'statements' }, ({ report: { rows }, limits }) => {
  heading.textContent = document.title = `Usage of ${visible(limits.name ?? limits.id)}`;
  suspended.hidden = limits.status !== 'suspended';
  return [appsOf(rows)];
}, (error, again) => el('div', {}, el('p', { class: 'note bad', role: 'alert' }, `This cannot be shown: ${error.message}.`), el('button', { type: 'button', onclick: again }, 'Try again')));

document.querySelector('main')?.replaceChildren(heading, suspended, report.form, report.shown);
window.addEventListener('hashchange', () => location.reload());
report.load();
