// Lints the given JavaScript files, and type-checks those that are dashboard source.
// Usage, from the root of the repository: node scripts/js/check.js FILE...
import path from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { ESLint } from 'eslint';
import ts from 'typescript';
import config from './eslint.config.js';

/**
 * @param {string} root
 * @param {string[]} files paths relative to root
 * @returns {Promise<string[]>} one line for each finding
 */
async function lint(root, files) {
  const eslint = new ESLint({ cwd: root, overrideConfigFile: true, overrideConfig: config });
  const results = await eslint.lintFiles(files);
  return results.flatMap(({ filePath, messages }) =>
    messages.map((m) => `${path.relative(root, filePath)}:${m.line}: ${m.message} (${m.ruleId})`));
}

/**
 * Runs the equivalent of `tsc --checkJs --strict`. Imported files supply types, but only the given files are reported.
 * @param {string} root
 * @param {string[]} files paths relative to root
 * @returns {string[]} one line for each finding
 */
function typeCheck(root, files) {
  const program = ts.createProgram(files.map((file) => path.join(root, file)), {
    allowJs: true, checkJs: true, noEmit: true, strict: true, types: [],
    target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ES2022, moduleResolution: ts.ModuleResolutionKind.Bundler,
  });
  return files.flatMap((file) => {
    const source = program.getSourceFile(path.join(root, file));
    return ts.getPreEmitDiagnostics(program, source).map((d) => {
      const line = source.getLineAndCharacterOfPosition(d.start ?? 0).line + 1;
      return `${file}:${line}: ${ts.flattenDiagnosticMessageText(d.messageText, ' ')} (TS${d.code})`;
    });
  });
}

/**
 * @param {string} root
 * @param {string[]} files paths relative to root
 * @returns {Promise<string[]>} one line for each finding
 */
export async function check(root, files) {
  const dashboard = files.filter((file) => file.startsWith('transport/admin/dashboard/static/'));
  return [...await lint(root, files), ...typeCheck(root, dashboard)];
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const files = process.argv.slice(2);
  const findings = await check(process.cwd(), files);
  console.log(findings.join('\n') || `scripts/lint-js: no findings in ${files.length} new JavaScript files`);
  process.exitCode = findings.length > 0 ? 1 : 0;
}
