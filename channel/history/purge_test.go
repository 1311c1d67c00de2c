package history

import (
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

func TestDeletionsSelectByIncarnation(t *testing.T) {
	const until = 1000
	byTime, timeless := Forgotten{UntilMs: until, Purge: true}, Forgotten{UntilMs: until, Purge: true, Incarnation: 2}
	ordinary := Forgotten{UntilMs: until, Incarnation: 2}
	for name, c := range map[string]struct {
		deletion    Forgotten
		incarnation int
		timeMs      int64
		removed     bool
	}{
		"an earlier message":                     {byTime, 0, until, true},
		"a later message":                        {byTime, 0, until + 1, false},
		"a labeled message and an older purge":   {byTime, 2, until, false},
		"an unlabeled message from a fast clock": {timeless, 0, until + 1, true},
		"a labeled message from a fast clock":    {timeless, 2, until + 1, true},
		"the next app with a corrected clock":    {timeless, 3, until - 1, false},
		"the app's own deletion":                 {ordinary, 2, until, true},
		"a message after that deletion":          {ordinary, 2, until + 1, false},
		"the previous app's deletion":            {ordinary, 13, until, false},
	} {
		stamp := serial.At(c.timeMs, 0)
		d := &frame.Delivery{Serial: stamp.Format(serial.Labeled("d0v9boot12", c.incarnation)), ID: "id", TimeMs: c.timeMs, Messages: []frame.Message{{Name: "text"}}}
		data := Encode(d).Data
		if left, err := Rewrite(data, c.deletion); err != nil || (left == nil) != c.removed || IncarnationOf(data) != c.incarnation {
			t.Errorf("%s: on disk, %q is left with the label %d: %v", name, left, IncarnationOf(data), err)
		}
		b := &buffer{first: 1}
		b.add(stamp, 0, d)
		b.released = 1
		b.forget(&c.deletion)
		if gone := len(b.entries) == 0; gone != (c.removed && c.deletion.Purge) || !gone && b.entries[0].hasMessages() == c.removed {
			t.Errorf("%s: memory has %+v", name, b.entries)
		}
	}
}
