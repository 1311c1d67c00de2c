package budget

import (
	"encoding/binary"
	"errors"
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
		numbers(u.Owned, u.Replica, int64(len(u.App)))
		b = append(b, u.App...)
	}
	return b
}

var errMalformed = errors.New("malformed memory report")

// decodeReport ignores unknown flags and trailing bytes, which later versions may add.
func decodeReport(b []byte) (r Report, err error) {
	number := func() int64 {
		v, n := binary.Uvarint(b)
		if n <= 0 || v > maxValue {
			b, err = nil, errMalformed
			return 0
		}
		b = b[n:]
		return int64(v)
	}
	flags := number()
	r = Report{Limit: number(), Capacity: number(), Clients: number(), Handover: flags&flagHandover != 0, Full: flags&flagFull != 0}
	for n := number(); n > 0 && err == nil; n-- {
		u, length := Usage{Owned: number(), Replica: number()}, number()
		if length > int64(len(b)) {
			return Report{}, errMalformed
		}
		u.App, b = string(b[:length]), b[length:]
		r.Apps = append(r.Apps, u)
	}
	return r, err
}
