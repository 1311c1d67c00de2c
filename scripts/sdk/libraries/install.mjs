// Builds the libraries' release files, and installs each in a directory outside the checkout, with the commands of the manual.
import { execFile } from 'node:child_process';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

export const root = join(import.meta.dirname, '..', '..', '..');
export const run = async (cwd, program, ...args) => (await promisify(execFile)(program, args, { cwd })).stdout.trim();

const version = '1.2.3-rc.1';

/**
 * @typedef {object} Library
 * @property {string} name
 * @property {string} dir where it is installed
 * @property {(name: string, source: string) => Promise<string[]>} build returns the command that runs a program
 * @property {string[]} driver the command that runs its driver
 */

const languages = {
  node: {
    driver: 'node.mjs',
    async install(dir, dist) {
      await writeFile(join(dir, 'package.json'), '{}');
      await run(dir, 'npm', 'install', '--offline', '--no-audit', '--no-fund', join(dist, `innkeeper_${version}_node.tgz`));
      for (const name of ['ably', 'express', 'fastify', 'postgres']) await symlink(join(root, 'scripts/sdk/node_modules', name), join(dir, 'node_modules', name));
      return async (name, source) => {
        await writeFile(join(dir, `${name}.mjs`), source);
        return [process.execPath, join(dir, `${name}.mjs`)];
      };
    },
  },
  python: {
    driver: 'python.py',
    async install(dir, dist) {
      const python = join(await run(root, 'scripts/python-tools'), 'python3'); // it has aiohttp
      await run(dir, python, '-m', 'pip', 'install', '--no-index', '--no-deps', '--target', dir, join(dist, 'innkeeper-1.2.3rc1-py3-none-any.whl'));
      return async (name, source) => {
        await writeFile(join(dir, `${name}.py`), source);
        return [python, '-u', join(dir, `${name}.py`)];
      };
    },
  },
  go: {
    driver: 'go/main.go',
    async install(dir, dist) {
      await run(dir, 'tar', 'xzf', join(dist, `innkeeper_${version}_go.tar.gz`));
      await writeFile(join(dir, 'go.mod'), 'module example\n\ngo 1.26.0\n');
      await run(dir, 'go', 'mod', 'edit', '-require', 'innkeeper@v0.0.0', '-replace', `innkeeper=./innkeeper_${version}_go`);
      return async (name, source) => {
        await mkdir(join(dir, name));
        await writeFile(join(dir, name, 'main.go'), source);
        await run(dir, 'go', 'build', '-buildvcs=false', '-o', join(dir, name, 'program'), `./${name}`);
        return [join(dir, name, 'program')];
      };
    },
  },
};

/** @returns {Promise<Library[]>} */
export async function install(parent, names = Object.keys(languages)) {
  const dist = join(parent, 'dist');
  await run(root, 'scripts/libraries', dist, version);
  return Promise.all(names.map(async (name) => {
    const dir = join(parent, name);
    await mkdir(dir);
    const build = await languages[name].install(dir, dist);
    return { name, dir, build, driver: await build('driver', await readFile(join(root, 'scripts/sdk/drivers', languages[name].driver), 'utf8')) };
  }));
}

/** Returns the first code block of a page that is in the language and contains the text. */
export async function example(page, language, text) {
  const blocks = (await readFile(join(root, page), 'utf8')).matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'gms'));
  const source = [...blocks].map((block) => block[1]).find((block) => block.includes(text));
  if (!source) throw new Error(`${page} has no ${language} example with ${text}`);
  return source;
}
