// Measures what an open Overview costs an idle node with 10,000 apps, on Linux. INNKEEPER selects the program, such as the last release.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { launchChromium } from './chromium.mjs';
import { serve } from './server.mjs';

const seconds = 30, settling = 5000;
const rules = [{ id: 'state', source: 'channel.state', target: { url: 'http://127.0.0.1:1/' } }]; // never called, because there are no events
const node = await serve({ apps: Array.from({ length: 10_000 }, (_, i) => ({ id: `app${i}`, keys: [{ key: `app${i}.root:secret` }], rules })) });

/** @returns {number} the node's CPU time, in hundredths of a second */
function cpu() {
  const fields = readFileSync(`/proc/${node.pid()}/stat`, 'utf8').split(') ')[1].split(' ');
  return Number(fields[11]) + Number(fields[12]);
}

let browser;
try {
  browser = await launchChromium();
  const page = await browser.context.newPage();
  let requests = 0, bytes = 0;
  const devtools = await browser.context.newCDPSession(page);
  await devtools.send('Network.enable');
  devtools.on('Network.dataReceived', ({ dataLength }) => { bytes += dataLength; });
  page.on('request', () => requests++);
  await sleep(seconds * 1000); // the node becomes idle
  for (const view of ['', '#/', '#/?app=app5000']) {
    if (view) await page.goto(`${node.admin(0)}/dashboard/${view}`);
    await sleep(settling);
    const before = cpu();
    requests = bytes = 0;
    await sleep(seconds * 1000);
    console.log(`${view || 'no page'}: ${((cpu() - before) / seconds).toFixed(1)}% of a core, ${requests} requests and ${Math.round(bytes / 1024)} KB in ${seconds} s`);
  }
} finally {
  await browser?.close();
  await node.stop();
}
