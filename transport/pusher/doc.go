// Package pusher is the dialect for Pusher Channels clients, such as pusher-js and Laravel Echo.
//
// The subpackages are names (channel names), wire (messages), signature, httpapi (the signed HTTP API), webhook (request bodies for the
// dispatcher) and importer (configuration files of other servers).
package pusher
