// The form that exchanges a token for a cookie, and the way to an identity provider, which leads back here. Browsers keep the view's
// address on the way to this page, and it is kept for the way back.
import { startSession } from './credentials.js';
import { $, say } from './dom.js';

const view = sessionStorage.getItem('view');
sessionStorage.clear(); // API keys of whoever was signed in
if (view) sessionStorage.setItem('view', view); // on the way back from the identity provider

$('sign-in').addEventListener('submit', async (event) => {
  event.preventDefault();
  const button = event.target.querySelector('button');
  button.disabled = true;
  say($('problem'), '');
  try {
    await startSession($('token').value.trim());
    location.replace(`./${location.hash}`);
  } catch (e) {
    say($('problem'), `Not signed in: ${e.message}.`);
    $('token').select();
  }
  button.disabled = false;
});

const ticket = /^#ticket=(\w+)$/.exec(location.hash)?.[1]; // from innkeeper dashboard
if (ticket) {
  history.replaceState(null, '', location.pathname);
  await startSession(ticket, 'ticket').catch((e) => say($('problem'), `Not signed in: ${e.message}.`));
}

const answer = await fetch('../session').catch(() => null);
const { reads, signOn } = answer?.ok ? await answer.json() : {};
if (reads) location.replace(`./${location.hash}`);
if (signOn) {
  $('sign-on').querySelector('a').href = signOn;
  $('sign-on').hidden = false;
  $('sign-on').addEventListener('click', () => sessionStorage.setItem('view', location.hash));
}
