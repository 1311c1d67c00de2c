// Package node builds, runs and stops one Innkeeper node. The program and the tests build the same node; only the network, the disk and
// the clock differ.
//
// # Reading order
//
//   - node.go: Options, Node, New and Run.
//   - boot.go: the start order, and how a boot stops.
//   - components.go: the steps of the start order. role.go: what differs between core and gateway nodes.
//   - internal: the components. Each takes its dependencies in its constructor, and none refers to this package.
//
// # Ownership
//
// A Node owns what outlives a boot: the listeners' addresses, the disk, certificates and the configuration in effect. A boot owns all
// components and goroutines of one run. It stops them in reverse order and waits for each.
//
// # Failures
//
// A failed write to the partition log ends Run with an error. A node that was declared dead disconnects its clients, drops its channels
// and starts a new boot. When the context of Run ends, the node hands over its work and stops gracefully.
package node
