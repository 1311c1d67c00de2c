package gateway

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

// Whatever is attached and detached in whatever order, each name is found as long as it is there, and attachments to one
// channel share what they have to.
func TestAttachmentsAreFound(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := attachmentSet{}
		want := map[string]*attachment{}
		all := rapid.SliceOfN(rapid.IntRange(0, 3*indexThreshold), 0, 8*indexThreshold).Draw(t, "names")
		for _, n := range all {
			name, key := fmt.Sprint("room", n), channelKey{"demo", fmt.Sprint("room", n/2)}
			if want[name] != nil {
				if got := s.remove(name); got != want[name] {
					t.Fatalf("removed %v, want %v", got, want[name])
				}
				delete(want, name)
			} else {
				a := &attachment{name: name, key: key, use: s.useOf(key)}
				if a.use == nil {
					a.use = new(channelUse)
				}
				s.add(a)
				want[name] = a
			}
			if len(s.list) != len(want) || s.remove("nobody") != nil {
				t.Fatalf("%d attachments, want %d", len(s.list), len(want))
			}
		}
		shared := map[channelKey]*channelUse{}
		for name, a := range want {
			if s.find(name) != a {
				t.Errorf("%s is not found", name)
			}
			if before := shared[a.key]; before != nil && before != a.use || s.useOf(a.key) != a.use {
				t.Errorf("%s does not share with the others on %v", name, a.key)
			}
			shared[a.key] = a.use
		}
		if s.index != nil && (len(s.index.positions) != len(want) || len(s.index.uses) != len(shared)) {
			t.Errorf("%d names and %d channels are indexed, want %d and %d", len(s.index.positions), len(s.index.uses), len(want), len(shared))
		}
	})
}
