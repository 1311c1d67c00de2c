package history

import (
	"fmt"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// During a move, the old owner can store a publish that the new owner never receives. Both then have a record with the same offset.
func TestRetriedPublishIsNoOffsetConflict(t *testing.T) {
	for _, tc := range []struct {
		ids      string // of the records, oldest first
		offsets  []uint64
		conflict bool
	}{
		{"abb", []uint64{1, 2, 2}, false},
		{"abcb", []uint64{1, 2, 2, 3}, false},
		{"abcbc", []uint64{1, 2, 3, 2, 3}, false},
		{"abc", []uint64{1, 2, 2}, true},
		{"abcb", []uint64{1, 2, 3, 2}, true},
	} {
		const now = 1_700_000_000_000
		var disk sliceSource
		for i, offset := range tc.offsets {
			d := &frame.Delivery{
				Serial: fmt.Sprintf("%014d-%03d@x", now, i), TimeMs: now, ID: tc.ids[i : i+1], Messages: []frame.Message{{Name: "m"}},
				Epoch: "e", Offset: offset, Mark: &frame.Mark{Top: offset, Durable: true, ExpiresMs: now + 60_000},
			}
			disk = append(disk, Encode(d))
		}
		stored, err := ReadStream(disk, frame.Position{}, serial.Point(now-1), func() serial.Stamp { return serial.Point(now - 1) }, &Config{}, now)
		top := tc.offsets[len(tc.offsets)-1]
		if err != nil || stored.conflict != tc.conflict || !tc.conflict && len(stored.records) != int(top) {
			t.Errorf("%s at %v: %d records, conflict %v, error %v", tc.ids, tc.offsets, len(stored.records), stored.conflict, err)
		}
	}
}
