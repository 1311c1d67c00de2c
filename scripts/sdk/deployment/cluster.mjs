// The operator's side of the deployment: three nodes with default timers behind nginx, their files and their backups.
import { spawn } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually } from '../faults.mjs';
import { run } from '../libraries/install.mjs';
import { secret } from '../libraries/webhooks.mjs';
import { forWorkers, prepareProxy, writeCertificate } from '../recipes.mjs';
import { freeBase, key, useOwnKey } from '../server.mjs';
import { Service, patience, recommended } from '../site.mjs';

useOwnKey();

export const account = 'acme';

export class Cluster {
  /** The backend's keys in the file. Users have their own. */
  keys = ['demo.first:first-secret'];
  nodes = [];
  #services = [];
  /** @type {Promise<unknown>[]} the output of each process, which can arrive after its exit */
  #outputs = [];

  /** @param {string} dir @param {import('./programs.mjs').Programs} programs @param {NodeJS.ProcessEnv} env */
  constructor(dir, programs, env) {
    this.dir = dir;
    this.programs = programs;
    this.env = { ...process.env, ...env, CLOCK_SKEW_FILE: join(dir, 'skew') };
  }

  /** Starts the previous release with a year of usage. @param {string} receiverURL */
  async start(receiverURL) {
    this.receiverURL = receiverURL;
    for (const name of ['n1', 'n2', 'n3']) this.nodes.push(await this.#node(name, this.programs.old));
    for (const node of this.nodes) node.peers = { join: this.nodes.map(({ gossip }) => gossip), bootstrap_expect: 3 };
    await this.#startNodes(this.nodes);
    await this.kill();
    /** @type {Record<string, number>} the published messages of each past month */
    this.past = JSON.parse(await run(this.dir, this.programs.prepare, 'age', 'demo', account, ...this.nodes.map(({ data }) => data)));
    await this.#startNodes(this.nodes);
    await writeCertificate(this.dir);
    this.port = await freeBase([0]);
    this.url = `https://127.0.0.1:${this.port}`;
    const launch = await prepareProxy('nginx', { dir: this.dir, id: 'nginx', port: this.port, nodes: this.nodes.map(({ port }) => port), changes: forWorkers('nginx') });
    this.nginx = this.#service('nginx', launch, `${this.url}/innkeeper/ready`);
    await this.nginx.start();
  }

  #service(name, launch, readyURL) {
    const service = new Service(() => {
      const child = launch();
      for (const output of [child.stdout, child.stderr]) output?.on('data', (text) => appendFileSync(join(this.dir, `${name}.log`), text));
      this.#outputs.push(new Promise((resolve) => child.once('close', resolve)));
      return child;
    }, readyURL);
    this.#services.push(service);
    return service;
  }

  async #node(name, program) {
    const port = await freeBase([0, 1, 2, 3]), [client, admin, link, gossip] = [0, 1, 2, 3].map((i) => `127.0.0.1:${port + i}`);
    const node = this.#service(name, () => spawn(node.program, ['serve', '--config', node.file], { env: this.env }), `http://${admin}/readyz`);
    return Object.assign(node, { name, program, port, client, admin, link, gossip, file: join(this.dir, `${name}.yaml`), data: join(this.dir, name) });
  }

  #configure(node) {
    return writeFile(node.file, JSON.stringify({
      node: {
        data_dir: node.data, listen: node.client, admin_listen: node.admin, cluster_listen: node.link, gossip_listen: node.gossip,
        stream_lifetime: recommended('stream_lifetime'), trusted_proxies: ['127.0.0.1'], ...node.peers,
      },
      admin: { anonymous: 'viewer' },
      state_events: { loss_grace: '75s' }, // the default only since 0.11
      apps: [{
        id: 'demo', account, keys: [key, ...this.keys].map((key) => ({ key })), namespaces: [{ id: 'presence', persist: '72h' }],
        rules: ['state', 'members'].map((id) => ({ id, source: `channel.${id}`, target: { url: this.receiverURL, secrets: [secret] } })),
        pusher: { app_id: '1', key: 'demo', secret: 'proxied' },
        centrifugo: { client: { token: { hmac_secret_key: 'proxied' } }, channel: { namespaces: [{ name: 'presence', presence: true }] } },
      }],
    }));
  }

  async #startNodes(nodes) {
    for (const node of nodes) await this.#configure(node);
    await Promise.all(nodes.map((node) => node.start()));
  }

  #command(...words) {
    return run(this.dir, this.programs.current, ...words);
  }

  /** Returns the nodes in the order of an upgrade. */
  async leaderLast() {
    const views = await Promise.all(this.nodes.map(({ admin }) => fetch(`http://${admin}/cluster`).then((r) => r.json())));
    return [false, true].flatMap((leads) => this.nodes.filter((_, i) => (views[i].leader === views[i].node) === leads));
  }

  /** @param {Service} node */
  async upgrade(node) {
    await node.stop('SIGTERM');
    node.program = this.programs.current;
    await this.#startNodes([node]);
  }

  /** @param {string[]} keys */
  async setKeys(keys) {
    this.keys = keys;
    for (const node of this.nodes) {
      await this.#configure(node);
      await this.#command('reload', '--admin', node.admin);
    }
  }

  async scheduleBackups() {
    this.backups = join(this.dir, 'backups');
    await mkdir(this.backups);
    this.schedule = this.#service('backup', () => spawn(this.programs.current, ['backup', this.backups, '--every', '15s', '--admin', this.nodes[0].admin]));
    await this.schedule.start();
  }

  /** Waits for a scheduled backup that begins after this second, and returns its path. */
  async nextBackup() {
    const now = new Date().toISOString().replace(/[-:]|\.\d+/g, '');
    const find = async () => (await readdir(this.backups)).find((name) => name.match(/^innkeeper-(\w+)-.*\.backup$/)?.[1] > now);
    await eventually('no scheduled backup appears', true, async () => Boolean(await find()), patience);
    return join(this.backups, await find());
  }

  /** @param {string} backup */
  async startCopy(backup) {
    const copy = await this.#node('copy', this.programs.current);
    await this.#command('restore', backup, '--dry-run');
    await this.#command('restore', backup, '--copy', '--data-dir', copy.data);
    await this.#startNodes([copy]);
    return copy;
  }

  kill() {
    return Promise.all(this.nodes.map((node) => node.stop('SIGKILL')));
  }

  /** @param {string} backup */
  async restore(backup) {
    const [first, ...others] = this.nodes;
    for (const node of this.nodes) {
      await rm(node.data, { recursive: true });
      node.peers = node === first ? {} : { join: [first.gossip] };
    }
    await this.#command('restore', backup, '--replace', '--data-dir', first.data);
    await this.#startNodes([first]);
    await this.#startNodes(others);
  }

  /** Restarts the nodes just before the month ends, and returns all statements. A release's clock cannot be set, so it uses another build. */
  async closeCycle() {
    await this.kill();
    const now = new Date(), end = Date.UTC(now.getUTCFullYear(), now.getUTCMonth() + 1);
    await writeFile(this.env.CLOCK_SKEW_FILE, `${Math.max(0, end - now - 15_000)}ms`);
    for (const node of this.nodes) node.program = this.programs.faulty;
    await this.#startNodes(this.nodes);
    const statements = (node, ...flags) => this.#command('usage', '--statements', '--json', '--admin', node.admin, ...flags);
    await statements(this.nodes[0], '--month', now.toISOString().slice(0, 7), '--final', '--wait', `${patience}ms`);
    const text = await statements(this.nodes[0], '--account', account);
    await writeFile(join(this.dir, 'statements.json'), text);
    return JSON.parse(text).statements;
  }

  async stop() {
    await Promise.all(this.#services.map((service) => service.stop(service === this.nginx ? 'SIGTERM' : 'SIGKILL')));
    await Promise.all(this.#outputs);
  }
}
