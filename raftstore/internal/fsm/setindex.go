package fsm

import (
	"slices"

	"innkeeper/cluster/ring"
)

// setIndex lists, for each app, the hashes under which it has entries in the occupied set or in the member set. A listing visits only
// those. The index holds no names, so it costs about 16 bytes per channel. It is derived, and is rebuilt when a snapshot is loaded.
type setIndex struct {
	apps  map[string]*partition // entries have only a hash
	bytes int
}

func (x *setIndex) add(k key) {
	p := x.of(k.app)
	x.bytes -= p.bytes()
	p.insert(&entry{key: key{hash: k.hash}})
	x.bytes += p.bytes()
}

func (x *setIndex) of(app []byte) *partition {
	p := x.apps[string(app)]
	if p == nil {
		if x.apps == nil {
			x.apps = map[string]*partition{}
		}
		p = &partition{}
		x.apps[string(app)] = p
	}
	return p
}

// remove is called after k has left set. It keeps the hash while the app has another entry with it.
func (x *setIndex) remove(k key, set *partition) {
	shared := false
	PartitionView{list: set.list}.after(key{hash: k.hash, app: k.app}, func(e entry) bool {
		shared = e.hash == k.hash && slices.Equal(e.app, k.app)
		return false
	})
	if shared {
		return
	}
	p := x.of(k.app)
	x.bytes -= p.bytes()
	if p.remove(key{hash: k.hash}); p.count == 0 {
		delete(x.apps, string(k.app))
	} else {
		x.bytes += p.bytes()
	}
}

// indexSet builds the index of a set. The set is ordered by hash, so every hash is appended.
func indexSet(set []partition) *setIndex {
	x := &setIndex{}
	last := map[*partition]uint64{}
	var buf []byte
	for i := range set {
		PartitionView{list: set[i].list}.after(key{}, func(e entry) bool {
			if p := x.of(e.app); p.count == 0 || e.hash > last[p] {
				hash := entry{key: key{hash: e.hash}}
				buf, last[p] = hash.append(buf[:0], hash.size()), e.hash
				p.load(buf, nil) // cannot fail: the entry is well formed and has no predecessor to compare with
			}
			return true
		})
	}
	for _, p := range x.apps {
		x.bytes += p.bytes()
	}
	return x
}

// setView is an immutable view of one app's entries in a set, or those of AllApps.
type setView struct {
	app    string
	parts  []PartitionView
	hashes PartitionView // unused for AllApps
}

// after yields the entries after a key in order, until yield returns false.
func (v setView) after(from key, yield func(entry) bool) {
	if len(v.parts) == 0 {
		return
	}
	if v.app == AllApps {
		for _, part := range v.parts[ring.Partition(from.hash, len(v.parts)):] {
			if !part.after(from, yield) {
				return
			}
		}
		return
	}
	app := []byte(v.app)
	visit := func(hash uint64) (more bool) {
		start := key{hash: hash, app: app}
		if start.compare(from) < 0 {
			start = from
		}
		more = true
		v.parts[ring.Partition(hash, len(v.parts))].after(start, func(e entry) bool {
			if e.hash != hash || text(e.app) != v.app {
				return false
			}
			more = yield(e)
			return more
		})
		return more
	}
	if visit(from.hash) {
		v.hashes.after(key{hash: from.hash}, func(e entry) bool { return visit(e.hash) })
	}
}
