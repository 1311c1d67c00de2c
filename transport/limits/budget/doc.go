// Package budget divides the memory for retained messages among apps, and keeps a reserve for a failover.
//
// Every core node reports its capacity and what each app holds on it. From these reports, every node derives the same plan (plan.go):
// what each app would hold on one node after a node has failed, and how much is free then. Apps share that by dynamic thresholds, as
// the ports of a network switch share its buffer: an app may hold a fixed multiple of what is still free. Each owner admits its part
// of an app's remaining room until the next plan.
//
// [Manager] is the shell that exchanges reports and applies the plan. shed.go has the decisions that concern one node: when it drops
// idle streams, and when a small node hands over its partitions. clients.go divides the memory for connections and subscriptions.
// transition.go keeps the shares steady while the members change.
package budget
