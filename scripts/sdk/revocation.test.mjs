// A page whose tokens are signed with a leaked key returns by itself once the backend has another key.
import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { test } from 'node:test';
import { serve, within } from './server.mjs';

const leaked = 'demo.web:the-leaked-secret', replacement = 'demo.next:the-next-secret';

/** The ways in which a backend can answer an authCallback. */
const backends = {
  'a token request': (node, key) => node.rest(0, { key }).auth.createTokenRequest(),
  'a JWT': async (_, key) => {
    const [kid, secret] = key.split(':'), iat = Math.floor(Date.now() / 1000);
    const signed = [{ alg: 'HS256', kid }, { iat, exp: iat + 3600 }].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
  },
};

for (const [what, sign] of Object.entries(backends)) {
  test(`a page that gets ${what} outlasts the revocation of its key`, { timeout: 120_000 }, async (t) => {
    const node = await serve({ apps: [{ id: 'demo', keys: [{ key: leaked }, { key: replacement }] }] });
    let key = leaked, asked = 0;
    const client = node.realtime(0, {
      key: undefined,
      disconnectedRetryTimeout: 200,
      authCallback: (_, done) => {
        asked++;
        if (asked === 4) key = replacement; // the page has been refused twice since the revocation
        sign(node, key).then((token) => done(null, token), done);
      },
    });
    t.after(() => (client.close(), node.stop()));
    await within(30_000, 'connected', client.connection.once('connected'));

    const ended = client.connection.once('disconnected'), back = client.connection.once('connected');
    const response = await fetch(`${node.admin(0)}/v1/apps/demo/keys/web/revoke`, { method: 'POST' });
    assert.equal(response.status, 200);
    assert.equal((await within(30_000, 'disconnected', ended)).reason.code, 40141);
    await within(60_000, 'connected again', back);
    assert.equal(key, replacement);
  });
}
