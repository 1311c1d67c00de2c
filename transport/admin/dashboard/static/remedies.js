// The server's messages name commands. Where a page can do the same, the dashboard names that page instead.

/** @type {[commands: string, page: string][]} */
const pages = [
  ['accounts (?:create|delete)|plans create', 'the Customers page'],
  ['apps (?:create|list|update)', 'the Apps page'],
  ['keys list|dialects set', 'the app’s Settings page'],
  ['limits update', 'the page of each account or app'],
  ['limits (?:get|list)', 'the Limits page'],
  ['cluster rules', 'the Rules page'],
  ['rules (?:attempts|parked|dead-letters|generate-secret|retry|skip|test|resend or innkeeper rules discard)', 'the rule’s page'],
];

/** @type {[phrase: RegExp, replacement: string][]} */
const replacements = pages.flatMap(([commands, page]) => [
  [new RegExp(`\\binnkeeper (?:${commands})(?= shows\\b)`, 'g'), page],
  [new RegExp(`,? with:? innkeeper (?:${commands})\\b[^;,]*`, 'g'), ` on ${page}`],
  [new RegExp(`\\b(?:run:?|see) innkeeper (?:${commands})\\b[^;,]*`, 'g'), `open ${page}`],
]);

replacements.push([/(?<=a whole number, or )null(?= for none)/g, 'empty']); // a form sends null for an empty field

/** @param {string} message */
export const withPages = (message) => replacements.reduce((text, [phrase, page]) => text.replace(phrase, page), message);
