// Runs the proxies of docs/deploy/proxies.md with the configurations that are printed there.
import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn, spawnSync } from 'node:child_process';
import { readFile, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from './faults.mjs';

process.env.PATH += ':/usr/sbin';

const page = await readFile(join(import.meta.dirname, '..', '..', 'docs', 'deploy', 'proxies.md'), 'utf8');

// printed returns the page's first configuration in a language.
export const printed = (language) => page.match(new RegExp('^```' + language + '\\n(.*?)^```', 'ms'))[1];

/**
 * Returns the changes that the page recommends if workers connect through a proxy.
 * @param {string} kind
 * @param {number} [leaseMs] if it is not the default
 */
export function forWorkers(kind, leaseMs) {
  if (kind !== 'nginx') return [];
  const locations = page.match(/^location \/worker-groups\/.*?(?=^```)/ms)[0];
  return [['location / {', `${locations}location / {`], ...(leaseMs ? [['1500ms', `${leaseMs / 8 + 500}ms`]] : [])];
}

/** Returns the page's nginx location for the admin listener. @param {number} port */
export const adminLocation = (port) => page.match(/^location \/ops\/innkeeper\/.*?(?=^```)/ms)[0].replace('8180', String(port));

// adapt replaces texts that have to be there.
function adapt(config, replacements) {
  for (const [from, to] of replacements) {
    assert.ok(config.includes(from), `the configuration has no ${JSON.stringify(from)}:\n${config}`);
    config = config.replace(from, to);
  }
  return config;
}

// Each proxy: where its configuration differs from the printed one, how it is checked and run, and what breaks WebSockets.
export const kinds = {
  nginx: {
    local: (port, dir) => [['listen 443 ', `listen 127.0.0.1:${port} `], ['/etc/nginx/site.crt', join(dir, 'site.crt')], ['/etc/nginx/site.key', join(dir, 'site.key')]],
    // The page shows what belongs in the http block.
    async write(dir, id, site) {
      await writeFile(join(dir, `${id}.site`), site);
      const temp = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((s) => `${s}_temp_path ${join(dir, `${id}.${s}`)};`);
      const user = process.getuid() === 0 ? 'user root;' : '';
      const main = `daemon off; ${user} worker_processes 1; pid ${join(dir, `${id}.pid`)}; error_log stderr; events {}
        http { access_log off; ${temp.join(' ')} include ${join(dir, `${id}.site`)}; }`;
      await writeFile(join(dir, `${id}.conf`), main);
      return ['-c', join(dir, `${id}.conf`)];
    },
    check: ['-t'],
    run: [],
    withoutUpgrade: [['proxy_set_header Upgrade $http_upgrade;', '']],
  },
  haproxy: {
    local: (port, dir) => [['bind :443 ', `bind 127.0.0.1:${port} `], ['/etc/haproxy/site.pem', join(dir, 'site.pem')]],
    async write(dir, id, config) {
      await writeFile(join(dir, `${id}.cfg`), config);
      return ['-f', join(dir, `${id}.cfg`)];
    },
    check: ['-c'],
    run: ['-db'],
    withoutUpgrade: [['    default_backend', '    http-request del-header Upgrade\n    default_backend']],
  },
  caddy: {
    // A certificate file replaces automatic HTTPS, so Caddy contacts no certificate authority.
    local: (port, dir) => [['broker.example.com {', `https://:${port} {\n\tbind 127.0.0.1\n\ttls ${join(dir, 'site.crt')} ${join(dir, 'site.key')}`]],
    async write(dir, id, site, reloadable) {
      const admin = reloadable ? `unix/${join(dir, `${id}.sock`)}` : 'off';
      await writeFile(join(dir, `${id}.caddy`), `{\n\tadmin ${admin}\n\tauto_https off\n\tgrace_period 1s\n}\n\n${site}`);
      return ['--adapter', 'caddyfile', '--config', join(dir, `${id}.caddy`)];
    },
    check: ['validate'],
    run: ['run'],
    withoutUpgrade: [['header_up -Forwarded', 'header_up -Upgrade']],
  },
};

// Traefik has two files, which adapt sees as one text. It is not in kinds, because only the nightly tests install it.
const traefikRoutes = '# /etc/traefik/innkeeper.toml';
const traefik = {
  recipe: () => [...page.matchAll(/^```toml\n(.*?)^```/gms)].map((block) => block[1]).join(''),
  local: (port, dir) => [['":443"', `"127.0.0.1:${port}"`], ['broker.example.com', '127.0.0.1'],
    ['/etc/traefik/site.crt', join(dir, 'site.crt')], ['/etc/traefik/site.key', join(dir, 'site.key')]],
  async write(dir, id, config) {
    const [main, routes] = config.split(traefikRoutes), routesFile = join(dir, `${id}.routes.toml`);
    // A client sends no server name for an IP address. The global settings keep Traefik from contacting its makers.
    await writeFile(routesFile, `${routes}[tls.stores.default.defaultCertificate]\ncertFile = "${join(dir, 'site.crt')}"\nkeyFile = "${join(dir, 'site.key')}"\n`);
    await writeFile(join(dir, `${id}.toml`), `${main.replace('/etc/traefik/innkeeper.toml', routesFile)}[global]\ncheckNewVersion = false\nsendAnonymousUsage = false\n`);
    return ['--configFile', join(dir, `${id}.toml`)];
  },
  run: [],
};

/** @param {string} dir receives the certificate that the proxies serve */
export async function writeCertificate(dir) {
  execFileSync('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '1', '-subj', '/CN=localhost',
    '-addext', 'subjectAltName=DNS:localhost,IP:127.0.0.1',
    '-keyout', join(dir, 'site.key'), '-out', join(dir, 'site.crt')], { stdio: 'pipe' });
  await writeFile(join(dir, 'site.pem'), (await readFile(join(dir, 'site.crt'), 'utf8')) + (await readFile(join(dir, 'site.key'), 'utf8')));
}

/**
 * Checks a recipe, and returns a function that starts its proxy. nodes has the client ports, and changes has further replacements.
 * A reloadable proxy works with reloadProxy; for Caddy, it is CURRENT_CADDY if that is set.
 * @param {string} kind
 * @param {{dir: string, id: string, port: number, nodes: number[], changes?: [string, string][], reloadable?: boolean}} options
 */
export async function prepareProxy(kind, { dir, id, port, nodes, changes = [], reloadable = false }) {
  const proxy = { ...kinds, traefik }[kind], addresses = nodes.map((node) => `127.0.0.1:${node}`);
  const recipe = (proxy.recipe?.() ?? printed(kind))
    .replace(/\{ url = "http:\/\/10\.0\.0\.1.*\}/, addresses.map((a) => `{ url = "http://${a}" }`).join(', '))
    .replace('10.0.0.1:8080 10.0.0.2:8080', addresses.join(' '))
    .replace(/^(.*)10\.0\.0\.1:8080(.*\n).*10\.0\.0\.2:8080.*\n/m, (_, before, after) => addresses.map((a, i) => before.replace('n1', `n${i + 1}`) + a + after).join(''));
  assert.doesNotMatch(recipe, /10\.0\.0\./);
  const args = await proxy.write(dir, id, adapt(recipe, [...proxy.local(port, dir), ...changes]), reloadable);
  const program = (reloadable && kind === 'caddy' && process.env.CURRENT_CADDY) || kind;
  const masterWorker = reloadable && kind === 'haproxy' ? ['-W'] : []; // as its systemd unit runs it
  const env = { ...process.env, XDG_CONFIG_HOME: dir, XDG_DATA_HOME: dir }; // where Caddy writes its state
  const checked = spawnSync(program, proxy.check ? [...proxy.check, ...args] : ['version'], { encoding: 'utf8', env });
  if (checked.error) throw new Error(`${kind} does not run (${checked.error.code}): "scripts/test sdk" installs it through apt`);
  assert.ok(checked.status === 0 && !/\[warn/i.test(checked.stderr), checked.stderr);
  return () => spawn(program, [...proxy.run, ...masterWorker, ...args], { stdio: ['ignore', 'ignore', 'pipe'], env });
}

/** Returns the IDs of a proxy's worker processes. @param {import('node:child_process').ChildProcess} child */
async function workersOf(child) {
  const ids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name));
  const statuses = await Promise.all(ids.map((id) => readFile(`/proc/${id}/status`, 'utf8').catch(() => '')));
  return ids.filter((_, i) => statuses[i].includes(`\nPPid:\t${child.pid}\n`)).map(Number);
}

/** Kills a proxy and its workers. @param {import('node:child_process').ChildProcess} child */
export async function killProxy(child) {
  const workers = await workersOf(child);
  child.kill('SIGSTOP'); // so that it neither replaces its workers nor stops them in order
  for (const id of workers) process.kill(id, 'SIGKILL');
  child.kill('SIGKILL');
}

/** Makes a proxy load its configuration again. @param {string} kind @param {import('node:child_process').ChildProcess} child */
export async function reloadProxy(kind, child) {
  if (kind === 'caddy') {
    await promisify(execFile)(child.spawnfile, ['reload', '--force', ...child.spawnargs.slice(2)]);
    return;
  }
  const before = await workersOf(child);
  child.kill(kind === 'nginx' ? 'SIGHUP' : 'SIGUSR2');
  await eventually(`${kind} has a new worker`, true, async () => (await workersOf(child)).some((id) => !before.includes(id)), 60_000);
}
