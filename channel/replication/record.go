package replication

import (
	"encoding/binary"
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/cluster/wire"
)

// Replica names one copy of a partition's messages, on one boot of a node.
type Replica struct {
	frame.GatewayID
	Stream uint64 // number of the copy among those of its owner's term; 0 is the owner's own
}

// Record is a partition's row in the table of in-sync replicas.
type Record struct {
	// Epoch is that of the last ownership term which showed or acknowledged anything, or was about to. 0: there was none.
	Epoch  uint64
	InSync []Replica // have every message acknowledged until then

	// While the owner is the only in-sync replica, Former names the nodes that left last. Their disks have what was acknowledged before
	// FormerUntil. Rows that were stored below level 3 have neither field.
	Former      []string
	FormerUntil Offset

	// RepartitionedAt is set after a change of the partition count, until a second node is in sync. What was acknowledged before it is on
	// the disks that the previous layout's rows name. Rows that were stored below level 10 lack the field.
	RepartitionedAt Offset
}

// Nodes lists the nodes of the in-sync replicas.
func (r *Record) Nodes() (nodes []string) {
	for _, x := range r.InSync {
		nodes = append(nodes, x.Node)
	}
	return nodes
}

// successor returns the record that replaces r with another in-sync replica set.
func (r *Record) successor(epoch uint64, inSync []Replica, now Offset) Record {
	next := Record{Epoch: epoch, InSync: inSync}
	if len(inSync) != 1 {
		return next
	}
	next.Former, next.FormerUntil = slices.DeleteFunc(r.Nodes(), func(node string) bool { return node == inSync[0].Node }), now
	if len(next.Former) == 0 {
		next.Former, next.FormerUntil = r.Former, r.FormerUntil
		next.RepartitionedAt = r.RepartitionedAt
	}
	return next
}

// Find returns the in-sync replica on one boot of a node.
func (r *Record) Find(id frame.GatewayID) (Replica, bool) {
	i := slices.IndexFunc(r.InSync, func(x Replica) bool { return x.GatewayID == id })
	if i < 0 {
		return Replica{}, false
	}
	return r.InSync[i], true
}

// Owner returns the owner of that term, which has an in-sync replica as long as its process lives.
func (r *Record) Owner() (frame.GatewayID, bool) {
	i := slices.IndexFunc(r.InSync, func(x Replica) bool { return x.Stream == 0 })
	if i < 0 {
		return frame.GatewayID{}, false
	}
	return r.InSync[i].GatewayID, true
}

// recordFormat is the first byte of a row. A replica stands behind its length, so that a later version can say more of it.
const recordFormat = 1

// Append appends the row of r.
func (r *Record) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(append(dst, recordFormat), r.Epoch)
	dst = binary.AppendUvarint(dst, uint64(len(r.InSync)))
	for _, x := range r.InSync {
		var b []byte
		b = wire.AppendBytes(b, x.Node)
		b = wire.AppendBytes(b, x.Boot)
		b = binary.AppendUvarint(b, x.Stream)
		dst = wire.AppendBytes(dst, string(b))
	}
	if len(r.Former) > 0 || r.RepartitionedAt != "" {
		dst = binary.AppendUvarint(wire.AppendBytes(dst, r.FormerUntil), uint64(len(r.Former)))
		for _, node := range r.Former {
			dst = wire.AppendBytes(dst, node)
		}
	}
	if r.RepartitionedAt != "" {
		dst = wire.AppendBytes(dst, r.RepartitionedAt)
	}
	return dst
}

// DecodeRecord reads a row; false: it is none that this version understands.
func DecodeRecord(b []byte) (r Record, ok bool) {
	if len(b) == 0 || b[0] != recordFormat {
		return Record{}, false
	}
	d := wire.Reader{Rest: b[1:]}
	r.Epoch = d.Uvarint()
	n := d.Uvarint()
	for i := uint64(0); i < n && d.Err == nil; i++ {
		one := wire.Reader{Rest: d.Bytes(len(b))}
		r.InSync = append(r.InSync, Replica{GatewayID: frame.GatewayID{Node: one.Text(), Boot: one.Text()}, Stream: one.Uvarint()})
		if one.Err != nil {
			d.Fail(one.Err)
		}
	}
	if d.Err != nil {
		return Record{}, false
	}
	until, former := d.Text(), []string(nil)
	for n := d.Uvarint(); n > 0 && d.Err == nil; n-- {
		former = append(former, d.Text())
	}
	if d.Err == nil && len(former) > 0 {
		r.Former, r.FormerUntil = former, until
	}
	if at := d.Text(); d.Err == nil {
		r.RepartitionedAt = at
	}
	return r, true
}
