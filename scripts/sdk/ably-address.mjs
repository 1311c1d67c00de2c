// The options that direct ably-js to a node under test.

/**
 * Replaces the checks that ably-js sends to Ably's own hosts when a connection fails or takes four seconds. Without internet access they
 * fail, and the client abandons a slow connection and waits 15 seconds.
 * @param {string} url the WebSocket URL of the node
 */
export const localChecks = (url) => ({ disableConnectivityCheck: true, wsConnectivityCheckUrl: url });

/**
 * Returns the options of a client that contacts only this address, without TLS.
 * @param {number} port
 * @param {string} host
 */
export const ablyAddress = (port, host = '127.0.0.1') => ({ endpoint: host, port, tls: false, ...localChecks(`ws://${host}:${port}/`) });
