package host

import (
	"slices"
	"testing"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// TestReplicaKeepsMessagesWhateverItsClock: the clocks of an owner and its replica differ, and no message is dropped before its retention is
// over.
func TestReplicaKeepsMessagesWhateverItsClock(t *testing.T) {
	const retention, now = 2 * time.Minute, time.Hour
	const sent = 1_700_000_000_000 // on the owner's clock
	for _, ahead := range []time.Duration{-10 * time.Minute, -30 * time.Second, 0, 30 * time.Second, 10 * time.Minute} {
		r := newReplica(channel.Stamp{}, serial.At(sent, 0))
		add := func(id string, old bool, ms int64) {
			d := &frame.Delivery{ID: id, Serial: serial.At(ms, 0).Format("x"), TimeMs: ms, Messages: []frame.Message{{}}}
			part := &frame.CopyPart{App: "app", Name: "room", Old: old, Deliveries: []*frame.Delivery{d}}
			r.add(part, channel.Settings{Retention: retention}, now, sent+ahead.Milliseconds())
		}
		add("a minute old", true, sent-60_000)
		add("live", false, sent+1)
		for _, c := range []struct {
			after time.Duration
			want  []string
		}{{59 * time.Second, []string{"a minute old", "live"}}, {61 * time.Second, []string{"live"}}, {119 * time.Second, []string{"live"}}, {121 * time.Second, nil}} {
			r.sweep(now+c.after, 0, func(replicaKey, *replicaChannel) {})
			var got []string
			if c := r.channels[replicaKey{"app", "room"}]; c != nil {
				for e := range c.History().Entries(channel.Stamp{}) {
					got = append(got, e.Delivery.ID)
				}
			}
			if ahead < 0 && len(c.want) == 1 && len(got) == 2 {
				continue // kept longer, which loses nothing
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("with a clock %v ahead, %v later: %q is kept, want %q", ahead, c.after, got, c.want)
			}
		}
	}
}
