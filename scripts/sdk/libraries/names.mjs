// Lists the public names of the Node and Python libraries in a source tree. A compatible version has every line of an earlier one.
// scripts/api does the same for Go.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import ts from 'typescript';
import { root, run } from './install.mjs';

/** Returns the exports, and the declared types with their members and string values. */
async function nodeNames(dir) {
  const names = Object.keys(await import(join(dir, 'index.js'))).map((name) => `export ${name}`);
  const visit = (node, path) => {
    const declares = node.name && !ts.isParameter(node) && !ts.isTypeParameterDeclaration(node);
    if (declares || ts.isStringLiteral(node)) {
      path = [...path, (node.name ?? node).text];
      names.push(path.join('.'));
      if (node.questionToken) names.push(`${path.join('.')} is optional`);
    }
    node.forEachChild((child) => visit(child, path));
  };
  visit(ts.createSourceFile('index.d.ts', await readFile(join(dir, 'index.d.ts'), 'utf8'), ts.ScriptTarget.Latest), []);
  return names;
}

async function pythonNames(dir) {
  const python = join(await run(root, 'scripts/python-tools'), 'python3');
  return (await run(root, python, '-B', 'scripts/sdk/drivers/names.py', dir)).split('\n');
}

/** @returns {Promise<string[]>} */
export async function publicNames(tree) {
  return [
    ...(await nodeNames(join(tree, 'packaging/libraries/node'))).map((name) => `node: ${name}`),
    ...(await pythonNames(join(tree, 'packaging/libraries/python'))).map((name) => `python: ${name}`),
  ];
}
