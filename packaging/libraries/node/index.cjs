// The entry point for require(). Jest, and Node before 20.19, cannot require ES modules, so there this file converts the sources as it
// loads them. Unlike a generated bundle, that also works in a clone. It handles only the forms of import and export that the library uses.
const { readFileSync } = require('node:fs');
const { dirname, join } = require('node:path');

/** @type {Map<string, object>} */
const loaded = new Map();

/**
 * Keeps the line numbers.
 * @param {string} source
 */
function toCommonJS(source) {
  /** @type {string[]} */
  const names = [];
  const body = source
    .replace(/^(import|export) (\w+|\{[^}]*\}) from ('[^']+');/gm, (_, keyword, bindings, path) => {
      if (keyword === 'export') names.push(`...${bindings}`);
      return `const ${bindings.replaceAll(' as ', ': ')} = require(${path});`;
    })
    .replace(/^export ((?:const|class|(?:async )?function\*?) (\w+))/gm, (_, declaration, name) => {
      names.push(name);
      return declaration;
    });
  return `(function (require) { 'use strict'; ${body}\nreturn { ${names.join(', ')} }; })`;
}

/** @param {string} file */
function load(file) {
  if (!loaded.has(file)) {
    // Unlike node:vm, eval uses the globals of Jest's sandbox.
    const run = globalThis.eval(`${toCommonJS(readFileSync(file, 'utf8'))}\n//# sourceURL=${encodeURI(file)}`);
    loaded.set(file, run((/** @type {string} */ path) => (path.startsWith('.') ? load(join(dirname(file), path)) : require(path))));
  }
  return loaded.get(file);
}

try {
  module.exports = require('./index.js');
} catch {
  module.exports = load(join(__dirname, 'index.js'));
}
