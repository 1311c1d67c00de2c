package history

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// Nobody makes an id that is taken for another's by the half of the hash that is no secret.
func TestKnownIDIsProven(t *testing.T) {
	h := &buffer{}
	d := &frame.Delivery{Serial: "01700000000000-000@x", ID: "conn:7", ConnID: "conn"}
	h.retainID(&entry{kept: d, key: xxhash.Sum64String(d.ID), stamp: serial.Parse(d.Serial)})
	if given, found := h.oldIDs.find(&frame.Publish{ID: "conn:7", ConnID: "conn"}); !found || given != d.Serial {
		t.Errorf("%q, %v; want %s", given, found, d.Serial)
	}
	h.oldIDs.list[0].key = xxhash.Sum64String("forged")
	if given, found := h.oldIDs.find(&frame.Publish{ID: "forged", ConnID: "conn"}); found {
		t.Errorf("an id with the same key is taken for the publish %s", given)
	}
}

// Ids are many: each takes little.
func TestKnownIDsAreSmall(t *testing.T) {
	const n = 20_000
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // what tests before left in pools is gone only now
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	h := &buffer{}
	for i := range n {
		id := fmt.Sprint(strings.Repeat("c", 12), ":", i)
		d := &frame.Delivery{Serial: serial.At(int64(i), 0).Format("abcdefgh"), ID: id, ConnID: id[:12], Messages: make([]frame.Message, 1)}
		h.add(serial.At(int64(i), 0), time.Duration(i), d)
		h.released++
	}
	h.expire(n, -1)
	each := (heap() - before) / n
	t.Logf("%d bytes for each of %d ids", each, h.oldIDs.len())
	if h.oldIDs.len() != n || each > 170 { // a list that has just grown has room for as many again
		t.Errorf("%d ids of %d bytes", h.oldIDs.len(), each)
	}
	h.expireIDs(n)
	if !h.empty() {
		t.Errorf("%d ids are left", h.oldIDs.len())
	}
}
