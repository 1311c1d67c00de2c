// Package resources keeps clients from using up what a node itself lives on: file descriptors and memory. Unlike the limits of
// apps and accounts (package limits), these are of one process.
//
// A Gate admits or refuses. Guard is the gate of this process: it knows how many sockets the descriptors allow beside a
// reserve for the log, other nodes, webhooks and the admin listener, and how much memory there is, and it has Go's collector
// keep to that. One goroutine, Run, samples; Admit only compares numbers. Listener applies a gate to the sockets of clients.
//
// Package budget bounds what channels retain, and refuses single apps. The guard is the last resort behind it, and refuses by kind: new
// clients and channels first, then messages. Each kind is admitted again only when there is some more room, so that it does not flap.
package resources
