// The manual's relay, with real ffmpeg as both the cameras and the job.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { binary } from '../server.mjs';
import { example } from './install.mjs';
import { Chat, startWorker } from './replies.mjs';
import { listen } from './scene.mjs';
import { joined } from './work.mjs';

/** @import { Scene } from './scene.mjs' */

/** @param {Scene} scene */
export async function relay(scene) {
  const dir = await mkdtemp(join(tmpdir(), 'innkeeper-relay-')), page = 'docs/backend/workers.md';
  scene.defer(() => rm(dir, { recursive: true, force: true }));
  let streams = 0;
  const cameras = await listen(({ url }, _, response) => {
    if (url !== '/door') return response.writeHead(404).end();
    const length = streams++ === 0 ? ['-t', '1'] : []; // the first stream ends
    const args = ['-re', '-f', 'lavfi', '-i', 'testsrc=size=64x64:rate=10', ...length, '-g', '5', '-f', 'mpegts', '-'];
    const camera = spawn('ffmpeg', args, { stdio: ['ignore', 'pipe', 'ignore'] });
    response.on('close', () => camera.kill('SIGKILL'));
    return camera.stdout.pipe(response);
  });
  scene.defer(cameras.close);
  await writeFile(join(dir, 'relay.sh'), await example(page, 'sh', 'exec ffmpeg'));
  const flags = (await example(page, 'sh', '--stop-status')).trim().split(' ').slice(1);
  const worker = startWorker(scene, 'cli', ['env', '-C', dir, binary, ...flags], { CAMERAS: cameras.url, HLS: dir });
  worker.group = 'relays';
  await joined(scene, [worker]);
  const viewer = new Chat(scene, 'camera:door');
  await viewer.subscribe();
  await scene.each([worker], async () => {
    assert.equal(streams, 2);
    assert.ok((await readFile(join(dir, 'door.m3u8'), 'utf8')).match(/\.ts$/gm).length >= 2, 'the second stream has no segment');
  });
  await viewer.channel.detach();
  await scene.each([worker], async () => {
    const { total, failed, failed_saves: failedSaves = 0 } = await scene.get('/worker-groups/relays');
    assert.deepEqual({ total, failed, failedSaves }, { total: 0, failed: 0, failedSaves: 0 });
  });
  await new Chat(scene, 'camera:offline').subscribe();
  await scene.each([worker], async () => assert.ok((await scene.get('/worker-groups/relays')).failed > 0));
}
