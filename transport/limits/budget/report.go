package budget

import (
	"encoding/binary"
	"slices"

	"innkeeper/cluster/wire"
)

// Report is what a core node tells the other nodes about its memory. Sizes are in bytes.
type Report struct {
	Limit    int64 // of the node; 0 if it has none
	Capacity int64 // the part of Limit that is available for channels
	Clients  int64 // connections
	Handover bool  // the node is too small for an equal share, and gives up its partitions and replicas
	Full     bool  // the node has no memory for new replicas
	Apps     []Usage
}

// Usage is what one app holds on one node.
type Usage struct {
	App            string
	Owned, Replica int64
}

func (r *Report) total() (n int64) {
	for _, u := range r.Apps {
		n += u.Owned + u.Replica
	}
	return n
}

const (
	flagHandover = 1 << iota
	flagFull
)

// maxValue bounds a decoded number, so that sums cannot overflow.
const maxValue = 1 << 50

func (r *Report) encode() []byte {
	var flags uint64
	if r.Handover {
		flags |= flagHandover
	}
	if r.Full {
		flags |= flagFull
	}
	b := binary.AppendUvarint(nil, flags)
	numbers := func(list ...int64) {
		for _, n := range list {
			b = binary.AppendUvarint(b, uint64(min(max(n, 0), maxValue)))
		}
	}
	numbers(r.Limit, r.Capacity, r.Clients, int64(len(r.Apps)))
	for _, u := range r.Apps {
		numbers(u.Owned, u.Replica)
		b = wire.AppendBytes(b, u.App)
	}
	return b
}

// decodeReport ignores unknown flags and trailing bytes, which later versions may add.
func decodeReport(b []byte) (Report, error) {
	in := wire.Reader{Rest: b}
	number := func() int64 { return int64(min(in.Uvarint(), maxValue)) }
	flags := in.Uvarint()
	r := Report{Limit: number(), Capacity: number(), Clients: number(), Handover: flags&flagHandover != 0, Full: flags&flagFull != 0}
	count := in.Count(len(b))
	r.Apps = slices.Grow(r.Apps, min(count, len(b)/3))
	for range count {
		r.Apps = append(r.Apps, Usage{Owned: number(), Replica: number(), App: in.Text()})
	}
	return r, in.Err
}

// differsMuch reports whether a report differs so much from an earlier one that it calls for a new plan without a pause.
func (r *Report) differsMuch(was *Report) bool {
	return r.Limit != was.Limit || r.Full != was.Full || r.Handover != was.Handover || r.differs(r.Capacity, was.Capacity) || r.differs(r.total(), was.total())
}

// differs reports whether two sizes are far enough apart to matter on the report's node.
func (r *Report) differs(a, b int64) bool { return r.Limit > 0 && max(a-b, b-a) > r.Limit/512 }
