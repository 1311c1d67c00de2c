package frame

import (
	"reflect"
	"testing"
)

// TestLevel5Frames checks each frame of level 5, and what an older node receives in its place.
func TestLevel5Frames(t *testing.T) {
	for _, c := range []struct{ frame, older any }{
		{&Register{App: "a", Name: "c", Watchers: 1, Passive: true}, &Register{App: "a", Name: "c", Watchers: 1}},
		{
			&Snapshot{Registers: []Register{{App: "a", Name: "b"}, {App: "a", Name: "c", Passive: true}}},
			&Snapshot{Registers: []Register{{App: "a", Name: "b"}, {App: "a", Name: "c"}}},
		},
		{&PresenceQuery{App: "a", Name: "c", Req: 1, Limit: 1, Count: true}, &PresenceQuery{App: "a", Name: "c", Req: 1, Limit: 1}},
		{&PresencePage{Req: 1, Counts: &PresenceCounts{Users: 1, ListedMembers: 300, ListedUsers: 2}}, &PresencePage{Req: 1, More: true}},
	} {
		for level := levelReleased; level < Level5; level++ {
			got := Downgrade(c.frame, func() int { return level })
			if encoded, _ := encodeAny(got); !reflect.DeepEqual(got, c.older) || Level(encoded) != levelReleased {
				t.Errorf("a node of level %d receives %+v at level %d, want %+v", level, got, Level(encoded), c.older)
			}
		}
		encoded, decode := encodeAny(Downgrade(c.frame, func() int { return Level5 }))
		if got, err := decode(encoded); err != nil || !reflect.DeepEqual(got, c.frame) || Level(encoded) != Level5 {
			t.Errorf("%+v has level %d and decodes to %+v, %v", c.frame, Level(encoded), got, err)
		}
		for n := range len(encoded) {
			if _, err := decode(encoded[:n]); err == nil {
				t.Errorf("%T cut to %d bytes decodes", c.frame, n)
			}
		}
	}
}
