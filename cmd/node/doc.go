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
//
// # Adding a component
//
//  1. Write the feature as a package that declares the interfaces it needs. Its constructor takes them as arguments.
//  2. Build it in a step in cmd/node/components.go, and list the step in Node.start after the steps that it depends on. If only core
//     nodes or only gateway nodes have it, build it in cmd/node/role.go instead. Adapters that take more than a few lines go into a
//     package in cmd/node/internal.
//  3. Connect it with the calls below. All of them must happen before the cluster starts, which is the last step.
//
// The calls are:
//
//   - Run a goroutine until the boot ends: b.group.Go(c.Run)
//   - Release resources after all goroutines have returned: b.group.Defer(c.Close)
//   - Send and answer requests between nodes: b.view.Requester(kind), b.view.Serve(kind, c.Answer)
//   - Store rows, and read those of one app: b.view.Log, with Scan
//   - Keep an index of a table: b.view.Follow(tables.Handler{...}), with a tables.Copy
//   - React to members, the lease, leadership or the configuration: b.observer.OnMembers, b.observer.OnLease, b.view.OnLeadership,
//     b.reconciler.OnConfig
//   - Serve HTTP: b.server.HandleClient, b.server.HandleAdmin, b.server.ExtendControl
//   - Export metrics: b.server.Metrics.MustRegister
//
// Never pass a component *boot, or a closure that reads a field which a later step assigns. If an earlier component needs a later one,
// give it a Bind method. A forgotten Bind fails in the first test that starts a node.
//
// The wiring is explicit because a dependency injection library would hide the start order, and could not resolve cycles either.
// Components share no interface, because some have no goroutine and most have nothing to close. Merging their packages would hide their
// dependencies, and each compiles in under a second. Gateway nodes build an idle host and dispatcher, which avoids nil checks elsewhere.
package node
