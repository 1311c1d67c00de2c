// Generates set-ups: a recipe of docs/deploy/proxies.md with up to three common directives. Nothing here says whether a directive is harmful.

/**
 * @typedef {object} Directive
 * @property {string} topic a set-up has at most one directive of each
 * @property {string} name
 * @property {[string, string][]} changes of the recipe
 * @property {'dead' | 'foreign'} [node] a further upstream
 * @property {string} [listed] a check that the manual lets fail for this directive, although clients work
 */

/** @param {string} anchor @returns {(topic: string, line: string, more?: Partial<Directive>) => Directive} */
const before = (anchor) => (topic, line, more) => ({ topic, name: line, changes: [[anchor, `${line}\n${anchor}`]], ...more });
/** @param {string} topic @param {string} from @param {string} to @param {Partial<Directive>} [more] @returns {Directive} */
const replacing = (topic, from, to, more) => ({ topic, name: to || `no ${from}`, changes: [[from, to]], ...more });

const server = before('    location / {'), frontend = before('    default_backend'), site = before('\t@handshakes path');
const passAll = 'proxy_pass http://innkeeper;        #';

/** @param {string} rate @param {string} options @returns {Directive} */
const limitReq = (rate, options) => ({
  topic: 'rate', name: `limit_req ${rate} ${options}`,
  changes: [['upstream innkeeper {', `limit_req_zone $binary_remote_addr zone=all:1m rate=${rate};\nupstream innkeeper {`], ...server('', `limit_req zone=all ${options};`).changes],
});
/** @param {number} limit @returns {Directive} */
const stickTable = (limit) => frontend('rate', ['stick-table type ip size 1k expire 10s store http_req_rate(1s)', 'http-request track-sc0 src',
  `http-request deny deny_status 429 if { sc_http_req_rate(0) gt ${limit} }`].join('\n'), { name: `at most ${limit} requests per second` });

const upstreams = [{ topic: 'nodes', name: 'a node of another cluster', changes: [], node: 'foreign' }];
const deadNode = { topic: 'nodes', name: 'a dead node', changes: [], node: 'dead' };

/** @type {Record<string, Directive[]>} */
const directives = {
  nginx: [
    ...upstreams, deadNode,
    server('nodes', 'proxy_next_upstream off;', { node: 'dead', name: 'a dead node and proxy_next_upstream off' }),
    replacing('rewrite', passAll, 'proxy_pass http://innkeeper$uri; #'),
    replacing('rewrite', passAll, 'proxy_pass http://innkeeper$request_uri; #'),
    replacing('rewrite', passAll, 'proxy_pass http://innkeeper/; #'),
    replacing('rewrite', passAll, `rewrite ^/(.*)$ /$1 break; ${passAll}`),
    server('compression', 'gzip on; gzip_proxied any; gzip_types application/json;'),
    server('compression', 'gzip on; gzip_proxied any; gzip_types *;'),
    replacing('buffering', 'proxy_buffering off;', ''),
    replacing('buffering', 'proxy_buffering off;', 'proxy_ignore_headers X-Accel-Buffering;'),
    ...['5s', '20s', '60s'].map((time) => replacing('timeout', 'proxy_read_timeout 90s;', `proxy_read_timeout ${time};`)),
    server('keepalive', 'keepalive_timeout 2s;'),
    limitReq('5r/s', ''), limitReq('10r/s', 'burst=20 nodelay'), limitReq('50r/s', 'burst=200'),
    server('headers', 'add_header Access-Control-Allow-Origin *;'),
    server('headers', 'proxy_hide_header Access-Control-Allow-Origin; add_header Access-Control-Allow-Origin * always;'),
    server('headers', 'proxy_hide_header Access-Control-Allow-Origin; add_header Access-Control-Allow-Origin $http_origin always;'),
    server('headers', 'add_header Strict-Transport-Security max-age=600; add_header X-Content-Type-Options nosniff;'),
    server('methods', 'if ($request_method !~ ^(GET|HEAD|POST)$) { return 405; }'),
    server('methods', 'if ($request_method = OPTIONS) { return 204; }'),
    server('authorization', 'proxy_set_header Authorization "";'),
    replacing('size', 'large_client_header_buffers 4 64k;', ''),
    replacing('size', 'client_max_body_size 16m;', ''),
    replacing('version', 'proxy_http_version 1.1;', 'proxy_http_version 1.0;'),
    server('abort', 'proxy_ignore_client_abort on;', { listed: 'stream-close' }),
  ],
  haproxy: [
    ...upstreams,
    frontend('rewrite', 'http-request set-uri %[path]'),
    frontend('rewrite', 'http-request replace-path ^/realtime(/.*) \\1'),
    frontend('compression', 'compression algo gzip'),
    ...['10s', '50s'].map((time) => replacing('timeout', 'timeout tunnel 90s', `timeout tunnel ${time}`)),
    ...['5s', '30s'].map((time) => replacing('timeout', 'timeout server 90s', `timeout server ${time}`)),
    stickTable(5), stickTable(100),
    frontend('headers', 'http-response add-header Access-Control-Allow-Origin *'),
    frontend('headers', 'http-response set-header Access-Control-Allow-Headers content-type'),
    frontend('headers', 'http-response set-header X-Frame-Options DENY'),
    frontend('methods', 'http-request deny if METH_OPTIONS'),
    replacing('balance', 'balance leastconn', 'balance roundrobin'),
    replacing('keepalive', 'option http-no-delay', 'option http-no-delay\noption http-server-close', { name: 'option http-server-close' }),
    replacing('size', 'tune.bufsize 65536', ''),
    replacing('abort', 'option abortonclose', '', { listed: 'stream-close' }),
    replacing('forwarded', 'http-request del-header Forwarded', '', { listed: 'address-forgery' }),
  ],
  caddy: [
    ...upstreams, deadNode,
    site('rewrite', 'rewrite * {path}?'),
    site('rewrite', 'uri strip_prefix /realtime'),
    site('compression', 'encode zstd gzip'),
    site('headers', 'header Access-Control-Allow-Origin *'),
    site('headers', 'header -Server'),
    site('methods', '@preflight method OPTIONS\nrespond @preflight 204', { name: 'respond 204 to OPTIONS' }),
    site('size', 'request_body {\nmax_size 1MB\n}', { name: 'max_size 1MB' }),
    replacing('balance', 'lb_policy least_conn', 'lb_policy round_robin'),
    before('\thealth_interval')('upgrade', 'header_up -Upgrade'),
  ],
};

/** @param {number} seed @param {number} count @returns {{kind: string, directives: Directive[]}[]} */
export function generate(seed, count) {
  let state = seed >>> 0;
  const pick = (list) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return list[Math.floor((state / 2 ** 32) * list.length)];
  };
  return Array.from({ length: count }, () => {
    const kind = pick(['nginx', 'nginx', 'haproxy', 'caddy']);
    const picked = Array.from({ length: pick([1, 2, 2, 3]) }, () => pick(directives[kind]));
    return { kind, directives: [...new Map(picked.map((directive) => [directive.topic, directive])).values()] };
  });
}
