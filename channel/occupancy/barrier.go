package occupancy

import (
	"slices"

	"innkeeper/channel/input"
)

// Barrier holds back a new owner of a partition until every live gateway has sent a full sync under the new epoch. It stops waiting for a
// gateway whose death is committed, and starts waiting for one that joins meanwhile. The zero value waits for SetLive. It is not safe for
// concurrent use.
type Barrier struct {
	live   []input.Gateway
	synced map[input.Gateway]struct{}
}

// SetLive replaces the set of live gateways. One that leaves the set must sync again if it returns.
func (b *Barrier) SetLive(members []input.Gateway) {
	for _, g := range b.live {
		if !slices.Contains(members, g) {
			delete(b.synced, g)
		}
	}
	b.live = members
}

// Synced notes the full sync of a gateway, which need not be live yet.
func (b *Barrier) Synced(g input.Gateway) {
	if b.synced == nil {
		b.synced = make(map[input.Gateway]struct{})
	}
	b.synced[g] = struct{}{}
}

// Forget undoes Synced, because the gateway's registrations were discarded.
func (b *Barrier) Forget(g input.Gateway) { delete(b.synced, g) }

// Passed reports whether every live gateway has synced. An empty set means that the members are not known yet.
func (b *Barrier) Passed() bool { return len(b.live) > 0 && len(b.Missing()) == 0 }

// Missing returns the live gateways that have not synced.
func (b *Barrier) Missing() []input.Gateway {
	var missing []input.Gateway
	for _, g := range b.live {
		if _, ok := b.synced[g]; !ok {
			missing = append(missing, g)
		}
	}
	return missing
}
