// Paths are relative to the root of the repository, where check.js runs ESLint.
import js from '@eslint/js';
import globals from 'globals';

const dashboard = 'transport/admin/dashboard/static/**';

export default [
  js.configs.recommended,
  { files: [dashboard], languageOptions: { globals: globals.browser } },
  // Tests and examples run in Node, and pass functions to a browser.
  { ignores: [dashboard], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];
