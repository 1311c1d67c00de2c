package channel

import (
	"testing"
	"time"

	"innkeeper/channel/frame"
)

// What a channel does not know of another part's remains does no harm.
func TestUnknownSectionsAreSkipped(t *testing.T) {
	s := NewState("app", "room", &Profile{Settings: standSettings}, Stamp{})
	now := Moment{Since: time.Hour, Leased: true}
	s.Restore(now, true)
	s.InheritTimers(now, &frame.Remains{VacateMs: 250, UsedMs: -1, More: []frame.Section{{Kind: 255, Data: []byte("what is this")}}})
	if got := s.occupancy.VacateDeadline() - now.Since; got != 250*time.Millisecond {
		t.Errorf("vacated is due in %v", got)
	}
}
