// A mock of Stripe's invoices and invoice items. Its rules are from docs.stripe.com/api/idempotent_requests, docs.stripe.com/metadata,
// docs.stripe.com/invoicing/multi-currency-customers and the type declarations of the package stripe.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';

const hour = 3600;

/** @param {unknown} condition @param {string} message @param {string} [type] */
function need(condition, message, type = 'invalid_request_error') {
  if (!condition) throw Object.assign(new Error(message), { type });
}

/** Decodes a form with names such as period[start], and refuses unknown ones. @param {string} form @param {string[]} known */
function decode(form, known) {
  const params = {};
  for (const [path, value] of new URLSearchParams(form)) {
    const [, name, field] = /^(\w+)(?:\[([^[\]]+)\])?$/.exec(path) ?? [];
    need(known.includes(name), `Received unknown parameter: ${path}`);
    params[name] = field ? { ...params[name], [field]: value } : value;
  }
  const metadata = Object.entries(params.metadata ?? {});
  need(metadata.length <= 50 && metadata.every(([key, value]) => key.length <= 40 && value.length <= 500), 'The metadata exceeds its limits');
  return params;
}

/** @param {string} value @param {string} name */
function integer(value, name) {
  need(/^\d+$/.test(value), `Invalid non-negative integer for ${name}: ${value}`);
  return Number(value);
}

/** Ten digits are enough for seconds until 2286, but not for milliseconds. @param {string} value @param {string} name */
function timestamp(value, name) {
  need(/^\d{1,10}$/.test(value), `Invalid timestamp for ${name}: ${value} is not in seconds since the Unix epoch`);
  return Number(value);
}

export class StripeMock {
  invoices = [];
  items = [];
  /** The settlement currency of the Stripe account. */
  currency = 'eur';
  /** The currencies of prices, with the default first, and of customers. A price is otherwise in usd, and a new customer has none. @type {Record<string, string[]>} */
  currencies = {};
  /** Prices that can be read, but not used. @type {string[]} */
  archived = [];
  /** Runs after each request that changed something. If it returns true, the response is lost. @type {() => boolean} */
  afterWrite = () => false;
  /** Decides whether a write fails with status 500, before or after it takes effect. @type {(path: string) => 'before' | 'after' | undefined} */
  fails = () => undefined;
  #now = 0;
  #created = 0;
  #results = new Map(); // by idempotency key
  #server = createServer((request, response) => this.#serve(request, response));

  /** @param {string[]} customers @param {string[]} prices */
  constructor(customers, prices) {
    this.customers = customers;
    this.prices = prices;
  }

  /** Returns the options for Stripe's library. */
  async start() {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return { host: '127.0.0.1', port: this.#server.address().port, protocol: 'http' };
  }

  stop() {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  /** @param {number} hours */
  advance(hours) {
    this.#now += hours * hour;
  }

  async #serve(request, response) {
    const url = new URL(request.url, 'http://127.0.0.1'), form = await text(request);
    try {
      need(/^Bearer sk_test_/.test(request.headers.authorization), 'Invalid API key');
      const writes = request.method === 'POST';
      const body = writes ? this.#writeOnce(request.headers['idempotency-key'], url.pathname, form) : JSON.stringify(request.method === 'DELETE' ? this.#delete(url) : this.#read(url));
      if (writes && this.afterWrite()) return;
      response.writeHead(200, { 'content-type': 'application/json' }).end(body);
    } catch ({ type, message }) {
      response.writeHead(type === 'api_error' ? 500 : 400, { 'content-type': 'application/json', 'stripe-should-retry': 'false' });
      response.end(JSON.stringify({ error: { type, message } }));
    }
  }

  #writeOnce(key, path, form) {
    need((key ?? '').length <= 255, 'Idempotency keys are up to 255 characters long');
    const earlier = this.#results.get(key);
    if (earlier && this.#now - earlier.at < 24 * hour) {
      need(earlier.request === path + form, `The key ${key} was used with other parameters`, 'idempotency_error');
      need(!earlier.failure, 'An unknown error occurred', 'api_error');
      return earlier.body;
    }
    const failure = this.fails(path);
    const body = failure === 'before' ? '' : JSON.stringify(this.#write(path, form));
    if (key) this.#results.set(key, { at: this.#now, request: path + form, body, failure });
    need(!failure, 'An unknown error occurred', 'api_error');
    return body;
  }

  #draft(id) {
    const invoice = this.invoices.find((i) => i.id === id);
    need(invoice?.status === 'draft', `${id} is not a draft invoice`);
    return invoice;
  }

  #write(path, form) {
    if (path === '/v1/invoices') {
      const { customer, metadata, auto_advance, ...given } = decode(form, ['customer', 'currency', 'metadata', 'auto_advance']);
      const currency = given.currency ?? this.currencies[customer]?.[0] ?? this.currency;
      need(/^[a-z]{3}$/.test(currency), `Invalid currency: ${currency}`);
      need(this.customers.includes(customer), `No such customer: ${customer}`);
      this.invoices.push({ id: `in_${this.#created++}`, status: 'draft', customer, currency, metadata, auto_advance: auto_advance === 'true' });
      return this.invoices.at(-1);
    }
    if (path === '/v1/invoiceitems') {
      const { customer, invoice, pricing, metadata, ...given } = decode(form, ['customer', 'invoice', 'currency', 'pricing', 'quantity', 'period', 'metadata']);
      const period = { start: timestamp(given.period?.start, 'period[start]'), end: timestamp(given.period?.end, 'period[end]') };
      need(this.#draft(invoice).customer === customer, `${invoice} belongs to another customer`);
      need(this.prices.includes(pricing?.price), `No such price: ${pricing?.price}`);
      need(!this.archived.includes(pricing.price), 'The price specified is inactive');
      const supported = this.currencies[pricing.price] ?? ['usd'], currency = given.currency ?? supported[0];
      need(supported.includes(currency), `The price specified only supports ${supported.join(', ')}, and not ${currency}`);
      need(currency === this.#draft(invoice).currency, 'You cannot combine currencies on a single invoice');
      need(period.end >= period.start, 'The end of the period must be greater than or equal to the start');
      const quantity = integer(given.quantity, 'quantity');
      this.currencies[customer] ??= [currency];
      this.items.push({ id: `ii_${this.items.length}`, invoice, pricing: { price_details: { price: pricing.price } }, quantity, period, metadata });
      return this.items.at(-1);
    }
    const [, id] = /^\/v1\/invoices\/(\w+)\/finalize$/.exec(path) ?? [];
    need(id, `Unrecognized request URL: ${path}`);
    return Object.assign(this.#draft(id), { status: 'open', auto_advance: decode(form, ['auto_advance']).auto_advance === 'true' });
  }

  #delete({ pathname }) {
    const draft = this.#draft(/^\/v1\/invoices\/(\w+)$/.exec(pathname)?.[1]);
    this.invoices = this.invoices.filter((invoice) => invoice !== draft);
    return { id: draft.id, deleted: true };
  }

  #read(url) {
    const [, kind, id] = /^\/v1\/(prices|customers)\/(\w+)$/.exec(url.pathname) ?? [];
    if (!kind) return this.#list(url);
    const { expand = {} } = decode(url.search, ['expand']);
    if (kind === 'customers') return this.customers.includes(id) ? { id, currency: this.currencies[id]?.[0] ?? null } : { id, deleted: true };
    need(this.prices.includes(id), `No such price: ${id}`);
    const supported = this.currencies[id] ?? ['usd'], expanded = Object.values(expand).includes('currency_options');
    return { id, currency: supported[0], currency_options: expanded ? Object.fromEntries(supported.map((currency) => [currency, {}])) : undefined };
  }

  #list({ pathname, search }) {
    const [all, filter] = { '/v1/invoices': [this.invoices, 'customer'], '/v1/invoiceitems': [this.items, 'invoice'] }[pathname] ?? [];
    need(all, `Unrecognized request URL: ${pathname}`);
    const query = decode(search, [filter, 'limit', 'starting_after']), limit = integer(query.limit ?? '10', 'limit');
    need(limit >= 1 && limit <= 100, 'The limit must be from 1 to 100');
    const found = all.filter((object) => !query[filter] || object[filter] === query[filter]).reverse();
    const rest = found.slice(found.findIndex(({ id }) => id === query.starting_after) + 1);
    return { object: 'list', url: pathname, data: rest.slice(0, limit), has_more: rest.length > limit };
  }
}
