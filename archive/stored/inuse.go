package stored

import (
	"time"

	"innkeeper/archive"
	"innkeeper/cluster/tables"
)

// Messages outlive the namespace that stored them: an app can leave the configuration, and a namespace can lose persist. A node that joins
// then cannot tell from the settings that it needs a store, so the partition log records it.

// TableInUse gets its only row when a node of the cluster first has a stored message. The row is never removed.
const TableInUse = "message-store"

// inUseEvery is how often a node looks for its first stored message.
const inUseEvery = time.Second

// inUse reports whether the cluster has ever stored a message.
func (en *env) inUse() bool { return en.Log.TableVersion(TableInUse) > 0 }

// noneStored reports, for a node without a store, whether other nodes are known to have no messages for it.
func (en *env) noneStored() bool { return en.Known() && (en.Dir == "" || !en.inUse()) }

// recordUse writes the row of TableInUse when this disk has a message, and returns when the row exists.
func (en *env) recordUse(s *archive.Store) {
	for !en.inUse() && en.pause(inUseEvery) {
		if len(s.Sums()) > 0 && en.Cluster.Joined() {
			_, _ = en.Log.Put(en.life, tables.Put{Table: TableInUse, Key: "used", Value: []byte{1}, IfAbsent: true}) // retried until the row exists
		}
	}
}

// ApplyInUse opens the store if the cluster has stored messages.
func (m *Messages) ApplyInUse(changes tables.Changes) {
	if len(changes.Written) > 0 {
		m.ensureOpen()
	}
}
