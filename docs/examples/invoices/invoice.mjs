// Turns Innkeeper's new statements into Stripe invoices, and exits. Run it periodically: node invoice.mjs settings.json
// It can be killed at any time. Stripe records what is invoiced, so the cursor only saves work.
import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import Stripe from 'stripe';

/**
 * @typedef {object} Settings
 * @property {string} admin the URL of a node's admin listener
 * @property {string} cursorFile
 * @property {string} since cycles that ended by this time were invoiced in another way
 * @property {Record<string, string | null>} customers the Stripe customer of each account, or null to skip the account
 * @property {Record<string, Record<string, string>>} plans for each plan, the Stripe price of each figure, such as messages.total
 * @property {Stripe.StripeConfig} [stripe]
 */
/**
 * @typedef {Record<string, any>} Usage a row or a period of a statement
 * @typedef {{id: string, key: string, account: string, revision: number, complete: boolean, start: string, end: string, signedUp?: string,
 *   deleted?: string, rows: Usage[], periods?: Usage[], periodsUnavailable?: string}} Statement
 * @typedef {{figure: string, field: string, price: string, quantity: number, period: {start: number, end: number}, duration: number}} Line
 *   the usage of one field at one price, which applied for duration seconds; figure is unique within an invoice
 * @typedef {{id: string, key: string, account: string, attempt: string}} Task a statement, and the suffix of its idempotency keys
 * @typedef {object} Position
 * @property {string} cursor a page of the feed
 * @property {string[]} done the statements of that page that were attempted
 * @property {Record<string, Task>} failed the statements to retry, by key
 */

/** @type {Settings} */
const settings = JSON.parse(readFileSync(process.argv[2], 'utf8'));
const stripe = new Stripe(process.env.STRIPE_SECRET_KEY ?? '', settings.stripe);
const seconds = (/** @type {string} */ time) => Math.floor(Date.parse(time) / 1000);
if (!Number.isFinite(seconds(settings.since))) throw new Error(`since is ${settings.since}; it must be a time such as 2026-01-01T00:00:00Z`);

/**
 * Stripe forgets an idempotency key after a day, so a later run must look for the invoice. Unlike a search, a list is up to date.
 * @param {string} customer
 * @param {Statement} statement
 */
async function findInvoice(customer, { key }) {
  let draft;
  for await (const invoice of stripe.invoices.list({ customer, limit: 100 })) {
    if (invoice.metadata?.statement !== key) continue;
    if (invoice.status !== 'draft') return invoice;
    draft = invoice; // a request that failed with status 500 may have left a second draft
  }
  return draft;
}

/** @param {string} [plan] */
function pricesOf(plan = '') {
  if (!Object.hasOwn(settings.plans, plan)) throw new Error(`it has the plan "${plan}"; add it to plans, with {} if it is free`);
  return Object.entries(settings.plans[plan]);
}

/** @param {Usage} row @returns {string[]} */
const plansOf = (row) => [row.plan ?? '', ...(row.planChanges ?? []).map((/** @type {{from: string}} */ change) => change.from)];
const isPaid = (/** @type {string} */ plan) => pricesOf(plan).length > 0;
/** @param {Usage} usage @param {string} figure */
const quantityOf = (usage, figure) => Math.ceil(Number(figure.split('.').reduce((value, field) => value?.[field], usage)));
const isPeak = (/** @type {string} */ field) => field.endsWith('.peak');

/**
 * A peak's price is for a whole cycle. After a change of the plan, this returns the reasons not to charge it in full.
 * @param {Line[]} lines
 */
function doubtsAboutPeaks(lines) {
  const peaks = lines.filter(({ field, quantity }) => isPeak(field) && quantity > 0), day = 24 * 3600;
  return new Set(peaks.flatMap(({ field, price, duration }) => {
    const chargedTwice = peaks.some((other) => other.field === field && other.price !== price);
    if (chargedTwice) return [`${field} has several prices`];
    return duration < day ? [`${field} had the price ${price} for less than a day`] : [];
  }));
}

/**
 * Returns the lines of a statement's invoice, and the reasons why they may be wrong.
 * @param {Statement} statement
 */
function priceStatement(statement) {
  const [account, ...apps] = statement.rows, changed = plansOf(account).length > 1, paid = plansOf(account).some(isPaid);
  const doubts = apps.filter((app) => plansOf(app).some((plan) => plan && (paid || isPaid(plan)))).map(({ app }) => `app ${app} has a plan of its own`);
  /** @type {Usage[] | undefined} */
  const periods = changed ? statement.periods : [{ ...account, start: statement.start, end: statement.end }];
  if (paid && !periods) doubts.push(`the plan changed, but ${statement.periodsUnavailable ?? 'the statement has no periods'}`);

  /** @type {Map<string, Line>} */
  const lines = new Map();
  for (const [index, usage] of (periods ?? []).entries()) {
    const start = Math.max(seconds(usage.start), seconds(statement.signedUp ?? usage.start));
    const end = Math.min(seconds(usage.end), seconds(statement.deleted ?? usage.end));
    const period = { start, end: Math.max(start, end - 1) }; // Stripe's end is inclusive
    for (const [field, price] of pricesOf(usage.plan)) {
      if (Number.isNaN(quantityOf(account, field))) throw new Error(`statements have no figure ${field}; correct it in plans`);
      const figure = changed ? `${index}/${field}` : field, quantity = quantityOf(usage, field);
      if (Number.isNaN(quantity)) {
        doubts.push(`${field} is not available by plan`);
        continue;
      }
      // Periods with the same price share a line, because a package price is rounded up on each line.
      const group = `${price}/${field}`, line = lines.get(group) ?? { figure, field, price, quantity: 0, period, duration: 0 };
      line.quantity = isPeak(field) ? Math.max(line.quantity, quantity) : line.quantity + quantity;
      line.period = { start: line.period.start, end: period.end };
      line.duration += end - start;
      lines.set(group, line);
    }
  }
  if (changed) doubts.push(...doubtsAboutPeaks([...lines.values()]));
  return { lines: [...lines.values()], doubts };
}

/** @type {Map<string, string[]>} */
const currenciesByPrice = new Map();

/**
 * Returns the currencies that all prices of a statement's plans support. The default currency of the first price comes first.
 * @param {Statement} statement
 * @returns {Promise<string[]>} empty if its plans have no prices
 */
async function currenciesOf({ rows: [account] }) {
  const prices = [...new Set(plansOf(account).flatMap(pricesOf).map(([, price]) => price))];
  for (const id of prices.filter((price) => !currenciesByPrice.has(price))) {
    const price = await stripe.prices.retrieve(id, { expand: ['currency_options'] });
    currenciesByPrice.set(id, [price.currency, ...Object.keys(price.currency_options ?? {})]);
  }
  const lists = prices.map((id) => currenciesByPrice.get(id) ?? []);
  const shared = (lists[0] ?? []).filter((currency) => lists.every((list) => list.includes(currency)));
  if (prices.length && !shared.length) throw new Error(`the prices ${prices.join(', ')} share no currency; add one to them in Stripe`);
  return shared;
}

/**
 * Returns a statement's invoice, which it creates if necessary. Without a currency, Stripe would use that of the customer or of your
 * Stripe account, and then refuse the prices in any other.
 * @param {string} customer
 * @param {Statement} statement
 * @param {Record<string, string>} metadata
 * @param {string} attempt
 */
async function openInvoice(customer, statement, metadata, attempt) {
  const found = await findInvoice(customer, statement);
  if (found && found.status !== 'draft') return found;
  const currencies = await currenciesOf(statement);
  if (found) {
    const fits = !currencies.length || currencies.includes(found.currency);
    if (fits) return found;
    const lines = await stripe.invoiceItems.list({ invoice: found.id, limit: 1 });
    if (lines.data.length) throw new Error(`the draft ${found.id} is in ${found.currency}, but the prices are in ${currencies[0]}; finalize or delete it`);
    await stripe.invoices.del(found.id); // the currency of an invoice cannot be changed
  }
  const payer = await stripe.customers.retrieve(customer), usual = payer.deleted ? undefined : payer.currency;
  const currency = currencies.find((supported) => supported === usual) ?? currencies[0];
  return stripe.invoices.create({ customer, currency, auto_advance: false, metadata }, { idempotencyKey: `${statement.key}/${currency}${attempt}` });
}

/**
 * Adds the lines that a draft does not have yet, and returns whether it then has exactly those.
 * @param {string} customer
 * @param {Stripe.Invoice} draft
 * @param {Line[]} lines
 * @param {string} attempt
 */
async function addLines(customer, { id: invoice, currency }, lines, attempt) {
  const list = () => stripe.invoiceItems.list({ invoice, limit: 100 }).autoPagingToArray({ limit: 1000 });
  const existing = await list();
  for (const { figure, price, quantity, period } of lines) {
    if (existing.some((line) => line.metadata?.figure === figure)) continue;
    const idempotencyKey = `${invoice}/${figure}${attempt}`;
    await stripe.invoiceItems.create({ customer, invoice, currency, pricing: { price }, quantity, period, metadata: { figure } }, { idempotencyKey });
  }
  const actual = (await list()).map(({ pricing, quantity }) => `${quantity} ${pricing?.price_details?.price}`);
  const expected = lines.map(({ price, quantity }) => `${quantity} ${price}`);
  return actual.sort().join() === expected.sort().join();
}

/**
 * Invoices a statement unless that has been done, and returns the outcome.
 * @param {Statement} statement
 * @param {string} attempt
 */
async function bill(statement, attempt) {
  const customer = settings.customers[statement.account];
  if (seconds(statement.end) <= seconds(settings.since)) return 'skipped, because it precedes since';
  if (customer === null) return 'skipped, because its customer is null';
  const { lines, doubts } = priceStatement(statement);
  if (!lines.length && !doubts.length) return 'skipped, because its plan is free';
  if (!customer) throw new Error(`account ${statement.account} has no Stripe customer; add it to customers`);

  const metadata = { statement: statement.key, revision: String(statement.revision), complete: String(statement.complete) };
  const invoice = await openInvoice(customer, statement, metadata, attempt);
  const revised = invoice.metadata?.revision !== metadata.revision;
  if (revised) return `review: ${invoice.id} has revision ${invoice.metadata?.revision}, but the statement now has ${metadata.revision}`;
  if (invoice.status !== 'draft') return `already invoiced in ${invoice.id}`;

  const exact = await addLines(customer, invoice, lines, attempt);
  if (!exact) doubts.push('it has unexpected lines');
  const complete = statement.complete && invoice.metadata?.complete === 'true'; // a restore may have changed it since the draft was created
  if (!complete) doubts.push('the statement is incomplete');
  if (doubts.length) return `review: ${invoice.id} stays a draft, because ${doubts.join(', and ')}`;
  await stripe.invoices.finalizeInvoice(invoice.id, { auto_advance: true });
  return `invoiced in ${invoice.id}`;
}

/**
 * @param {string} path
 * @param {Record<string, string>} query
 * @returns {Promise<{statements: Statement[], cursor: string, more: boolean}>}
 */
async function read(path, query) {
  const token = process.env.INNKEEPER_ADMIN_TOKEN;
  const response = await fetch(`${settings.admin}/v1${path}?${new URLSearchParams(query)}`, {
    headers: token ? { authorization: `Bearer ${token}` } : {}, signal: AbortSignal.timeout(60_000),
  });
  if (!response.ok) throw new Error(`Innkeeper returned status ${response.status}: ${await response.text()}`);
  return response.json();
}

/** @type {Position} */
const position = { cursor: '', done: [], failed: {} };
if (existsSync(settings.cursorFile)) Object.assign(position, JSON.parse(readFileSync(settings.cursorFile, 'utf8')));

function save() {
  writeFileSync(`${settings.cursorFile}.new`, JSON.stringify(position), { flush: true });
  renameSync(`${settings.cursorFile}.new`, settings.cursorFile);
}

/**
 * Bills a statement, or keeps it for the next run.
 * @param {Task} task
 * @param {Statement} [statement] a retry reads it again, because it may have been withdrawn or have gained a gap
 */
async function settle({ id, key, account, attempt }, statement) {
  try {
    statement ??= (await read(`/accounts/${encodeURIComponent(account)}/statements`, { id })).statements[0];
    if (!statement) throw new Error('the statement was withdrawn, and has no new revision yet');
    const outcome = await bill(statement, attempt);
    console.log(`${key}: ${outcome}`);
    delete position.failed[key];
  } catch (error) {
    // Stripe replays a key's first response, even a 500, so a retry needs new keys. Without a response, or after 409, the request may still be running.
    const finished = error instanceof Stripe.errors.StripeError && error.statusCode && error.statusCode !== 409;
    position.failed[key] = { id, key, account, attempt: finished ? `/${randomUUID()}` : attempt };
    console.log(`${key}: review: failed, and the next run retries it: ${error instanceof Error ? error.message : error}`);
    process.exitCode = 1;
  }
}

const retries = new Map(Object.entries(position.failed));
for (let more = true; more;) {
  const page = await read('/statements/feed', { cursor: position.cursor });
  for (const statement of page.statements) {
    const revision = `${statement.key}/${statement.revision}`;
    if (position.done.includes(revision)) continue;
    retries.delete(statement.key); // this revision replaces one that has failed
    await settle({ ...statement, attempt: position.failed[statement.key]?.attempt ?? '' }, statement);
    position.done.push(revision);
    save();
  }
  Object.assign(position, { cursor: page.cursor, done: [] });
  save();
  more = page.more;
}
for (const task of retries.values()) {
  await settle(task);
  save();
}
