// Who is signed in. A page that may not be read any more gives way to the one to sign in, and the API keys in a tab are not for the next
// person who signs in.
import { $, say } from './dom.js';

const place = 'signed in'; // the name of who may use the keys of this tab

export async function session() {
  const answer = await fetch('../session').catch(() => null); // the node is gone: the page says so elsewhere
  if (!answer?.ok) return;
  const { name, reads } = await answer.json();
  const before = sessionStorage.getItem(place);
  if (!reads || (before && before !== name)) {
    sessionStorage.clear();
    return location.reload(); // forgets the token for changes; the node sends those who may not read to the page to sign in
  }
  sessionStorage.setItem(place, name);
  $('session').hidden = !name;
  say($('signed-in'), name);
}

$('sign-out').addEventListener('click', async () => {
  sessionStorage.clear(); // API keys
  const answer = await fetch('../session', { method: 'DELETE' }).catch(() => null);
  if (!answer) alert('The node is not responding, so this browser may still be signed in.');
  else if (!answer.ok) { // the page is about to go, so this has to be read first
    const said = await answer.json().catch(() => null);
    alert(`Signing out: ${said?.error?.message ?? `the node returned status ${answer.status}`}.`);
  }
  location.reload();
});
