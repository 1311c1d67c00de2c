// Who is signed in. A page that may not be read any more gives way to the one to sign in, and the API keys in a tab are not for the next
// person who signs in.
import { forgetProof, proofHeaders } from './credentials.js';
import { $, say, visible } from './dom.js';

const place = 'signed in'; // the name of who may use the keys of this tab

// user has the role of this browser, and whether the node has tokens. The event "identified" follows a change.
export const user = { role: 'none', tokens: false };

// plainName replaces the position in the configuration by which the node knows a token without a name.
const plainName = (name) => name.replace(/^admin\.tokens\[\d+\]$/, 'Administrator');

const recheckPause = 2000; // ms
let recheck; // the timer that asks again about a session that the node could not confirm

/** @param {boolean} needed */
function askAgain(needed) {
  clearTimeout(recheck);
  recheck = needed ? setTimeout(() => session(), recheckPause) : undefined;
}

// session reads who is signed in. signedInHere says that a new name is still the same person.
export async function session(signedInHere = false) {
  const answer = await fetch('../session', { headers: proofHeaders() }).catch(() => null); // the node is gone: the banner reports that
  if (!answer?.ok) return askAgain(Boolean(recheck));
  const { name, reads, role, tokens, unconfirmed } = await answer.json();
  askAgain(Boolean(unconfirmed));
  const before = !signedInHere && sessionStorage.getItem(place);
  // A node without a quorum accepts the session again later, so the page stays. Meanwhile it offers to sign in.
  if (!(reads || unconfirmed) || (before && before !== name)) {
    sessionStorage.clear();
    return location.reload(); // the node sends those who may not read to the page to sign in
  }
  sessionStorage.setItem(place, name);
  $('session').hidden = !name;
  $('sign-in').hidden = role !== 'none' || !tokens;
  say($('signed-in'), visible(plainName(name)));
  say($('role'), tokens ? `Role: ${role}` : '');
  const changed = role !== user.role;
  Object.assign(user, { role, tokens });
  if (changed) dispatchEvent(new Event('identified'));
}

// Other windows must drop their API keys, and what they have read with the role.
const signOuts = new BroadcastChannel('sign-out');
signOuts.addEventListener('message', () => session());

$('sign-out').addEventListener('click', async () => {
  sessionStorage.clear(); // API keys
  forgetProof();
  const answer = await fetch('../session', { method: 'DELETE' }).catch(() => null);
  signOuts.postMessage(null);
  if (!answer) alert('The node is not responding, so this browser may still be signed in.');
  else if (!answer.ok) { // the page is about to go, so this has to be read first
    const said = await answer.json().catch(() => null);
    alert(`Signing out: ${said?.error?.message ?? `the node returned status ${answer.status}`}.`);
  }
  location.reload();
});
