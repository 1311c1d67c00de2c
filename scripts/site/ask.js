// Prints the first three search results for each line of standard input. Run it in the root of the repository; it needs no build:
//
//   node scripts/site/ask.js < questions.txt
import { text } from 'node:stream/consumers';
import { buildIndex, search } from './assets/search.js';
import { readManual, searchEntries } from './manual.js';

const index = buildIndex(searchEntries(readManual().pages));
const questions = (await text(process.stdin)).split('\n').map((line) => line.trim()).filter(Boolean);
for (const question of questions) {
  console.log(question);
  for (const { url, title } of search(index, question).slice(0, 3)) console.log(`  ${url}  ${title}`);
}
