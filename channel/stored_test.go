package channel

import (
	"slices"
	"testing"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/serial"
)

// lasting are settings of a channel that is kept on disk for three days.
var lasting = Settings{VacateDelay: time.Second, IdleClose: time.Minute, Retention: 2 * time.Minute, Known: 3 * time.Minute, Mutable: true, Persist: Persist{Age: 72 * time.Hour}}

func edit(action frame.Action, serial, text string) frame.Message {
	return frame.Message{Kind: frame.StringData, Data: []byte(text), Edit: &frame.Edit{Action: action, Serial: serial + ":000"}}
}

// TestDiskGetsWhatItLacks: the memory of another node, from which a partition was taken over, may have a publish that this disk has not.
func TestDiskGetsWhatItLacks(t *testing.T) {
	st := newStand(t, lasting)
	st.now.Replicas = &history.Replicas{To: []history.Route{{Stream: history.DiskStream, Waits: true}}}
	var all []*frame.Delivery
	for n := range uint16(6) {
		all = append(all, &frame.Delivery{Serial: serial.At(st.now.UnixMs-1000, n).Format("x"), TimeMs: st.now.UnixMs - 1000})
	}
	st.s.Adopt(replicaWith(lasting, st.now, all[1:5]...), false)
	// The first one's id was used again when it was known no more: both were acknowledged.
	early := st.now.UnixMs - lasting.Retention.Milliseconds() - 1001
	again := &frame.Delivery{ID: "again", Messages: make([]frame.Message, 1), Serial: serial.At(early, 0).Format("x"), TimeMs: early}
	all[5].ID, all[5].Messages = again.ID, again.Messages
	// The last one came to no replica before this node started again. Its client may retry it, as it did with another one.
	all[4].ID, all[4].Messages = "retried", make([]frame.Message, 1)
	once := *all[4]
	once.Serial = serial.At(st.now.UnixMs-1000, 100).Format("x")
	first := once
	first.Serial = serial.At(st.now.UnixMs-2000, 0).Format("x")
	all[0].ID, all[0].ConnID, all[0].Messages = "me:1", "me", make([]frame.Message, 1)
	other := *all[0] // has an id that is no other connection's to use
	other.Serial, other.ConnID = serial.At(st.now.UnixMs-2000, 1).Format("x"), "you"
	effects := st.s.Recover(st.now, []*frame.Delivery{again, &first, &other, all[0], all[1], all[3], all[5], &once}, nil, nil)
	want := []Effect{{Kind: Replicate, Replicas: 1, Backlog: true, Message: all[2]}, {Kind: Replicate, Replicas: 1, Backlog: true, Message: all[4]}, {Kind: Erase, Replicas: 1, Message: &once}, {Kind: Erase, Replicas: 1, Message: &first}}
	if !slices.Equal(effects, want) {
		t.Errorf("%+v is sent to the disk, want the third and the fifth publish, and that the fifth is gone where it was before it was retried", effects)
	}
	if got := len(st.entries()); got != len(all)+2 || !st.s.History().Joined(history.DiskStream) {
		t.Errorf("%d publishes are known, want %d", got, len(all)+2)
	}
}
