// Package audit records who changed what through the admin API: one line in the node's log, and one row in the partition log, so that
// every node can show all of it, also after the node that took the request is gone.
//
// # Reading order
//
// [Trail.Record] wraps a route and writes an [Entry] for each request that changed something, or may have. [Trail.Serve] answers
// GET /audit.
//
// # Bounds, failure
//
// Entries expire after [Age]. Nothing else removes an important entry, such as a backup or a deletion. Routine entries, which sign-ups
// produce in bulk, are also limited to [RoutineKept] for each node; their routes have the trait control.Routine. An entry that cannot be written
// within [patience] is in the node's log only; the request is answered as it would be otherwise.
//
// # Goroutines
//
// None of its own: an entry is written on the goroutine of the request, before the end of the answer, so that a client that changed
// something finds it in the audit log.
package audit
