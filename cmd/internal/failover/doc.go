// Package failover keeps HTTP clients working while a node is dead or frozen.
//
// A [Proxy] gives clients one local address for several nodes. [Hedge] and [Transport] repeat a request that is late, for clients that
// reach the nodes through a load balancer.
package failover
