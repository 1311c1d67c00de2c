package history

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// knownIDs holds the IDs of publishes that are no longer retained, with the serials that answer their retries. To take only about 70 bytes
// each, an ID is stored as two hashes: one for the index, and a keyed one, so that a client cannot forge a collision. nil is empty.
type knownIDs struct {
	list  []knownID         // by age
	first uint64            // number of list[0], counted over the life of the list
	index map[uint64]uint64 // key → number; nil while there are few
}

type knownID struct {
	key    uint64 // as in an entry
	proof  uint64 // keyed hash of the ID and its owner; see entry.matches
	stamp  serial.Stamp
	series string // with stamp, the serial; shared with its neighbours
	at     time.Duration
}

var proofSeed = maphash.MakeSeed()

// proofOf distinguishes IDs that have the same key.
func proofOf(conn, id string) uint64 {
	var h maphash.Hash
	h.SetSeed(proofSeed)
	if ownID(conn, id) {
		h.WriteString(conn)
	}
	h.WriteByte(0)
	h.WriteString(id)
	return h.Sum64()
}

func (k *knownIDs) len() int {
	if k == nil {
		return 0
	}
	return len(k.list)
}

// find returns the serial of the publish that p retries.
func (k *knownIDs) find(p *frame.Publish) (serial string, found bool) {
	if k == nil || p.ID == "" {
		return "", false
	}
	key := xxhash.Sum64String(p.ID)
	i := -1
	if k.index != nil {
		if n, ok := k.index[key]; ok {
			i = int(n - k.first)
		}
	} else {
		i = slices.IndexFunc(k.list, func(id knownID) bool { return id.key == key })
	}
	if i < 0 || k.list[i].proof != proofOf(p.ConnID, p.ID) {
		return "", false
	}
	return k.list[i].stamp.Format(k.list[i].series), true
}

// retainID keeps the ID of an entry that is about to be removed.
func (b *buffer) retainID(e *entry) {
	publishID, conn := e.ids()
	if publishID == "" || len(e.kept.Serial) <= frame.PositionBytes {
		return
	}
	b.oldIDs = b.oldIDs.add(e, e.key, proofOf(conn, publishID))
}

// add records an ID that is answered with the serial of an entry, and returns the list.
func (k *knownIDs) add(e *entry, key, proof uint64) *knownIDs {
	if k == nil {
		k = &knownIDs{}
	}
	id := knownID{key: key, proof: proof, stamp: e.stamp, series: e.kept.Serial[frame.PositionBytes+1:], at: e.at}
	if n := len(k.list); n > 0 && k.list[n-1].series == id.series {
		id.series = k.list[n-1].series // otherwise each ID would keep its own serial alive
	}
	k.list = append(k.list, id)
	if k.index != nil {
		k.index[id.key] = k.first + uint64(len(k.list)-1)
	} else if len(k.list) > indexFrom {
		k.index = make(map[uint64]uint64, 2*indexFrom)
		for i := range k.list {
			k.index[k.list[i].key] = k.first + uint64(i)
		}
	}
	return k
}

// forget removes the first n IDs, and returns what remains.
func (k *knownIDs) forget(n int) *knownIDs {
	switch {
	case n == 0:
		return k
	case n == len(k.list):
		return nil
	}
	for i := range n {
		if id := &k.list[i]; k.index != nil && k.index[id.key] == k.first+uint64(i) {
			delete(k.index, id.key)
		}
		k.list[i] = knownID{}
	}
	k.list = k.list[n:] // the next reallocation frees the prefix
	k.first += uint64(n)
	return k
}

// expireIDs removes the IDs that were published at or before a time.
func (b *buffer) expireIDs(before time.Duration) {
	b.oldIDs, b.joinedIDs = b.oldIDs.expire(before), b.joinedIDs.expire(before)
}

func (k *knownIDs) expire(before time.Duration) *knownIDs {
	n := 0
	for n < k.len() && k.list[n].at <= before {
		n++
	}
	return k.forget(n)
}
