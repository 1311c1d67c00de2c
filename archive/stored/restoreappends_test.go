package stored

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"innkeeper/archive"
	"innkeeper/archive/dump"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
)

// streamedBackup has one message and its appends, on a channel that keeps four messages and 1,000 bytes. A large channel follows, so that a restore has
// to commit again after it has written the first.
func streamedBackup(t *testing.T, appends int) *bytes.Buffer {
	file := new(bytes.Buffer)
	w, err := dump.NewWriter(file)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now().UnixMilli()
	publish := func(n, size int, edit *frame.Edit) {
		d := &frame.Delivery{
			Serial: fmt.Sprintf("%014d-000@x", began+int64(n)), Messages: []frame.Message{{Kind: frame.StringData, Data: make([]byte, size), Edit: edit}},
		}
		err = errors.Join(err, w.Publish(entryOf(history.Encode(d))))
	}
	err = w.Channel(channelOf(lobby), archive.Keep{Count: 4, Bytes: 1000}, archive.Serial{}, "")
	publish(0, 1, nil)
	for n := range appends {
		publish(1+n, 1, &frame.Edit{Action: frame.MessageAppend, Serial: fmt.Sprintf("%014d-000@x:000", began)})
	}
	err = errors.Join(err, w.Channel(archive.Channel{App: "demo", Name: "large"}, archive.Keep{Age: time.Hour}, archive.Serial{}, ""))
	for n := range 200 {
		publish(n, 60_000, nil)
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestRestoreKeepsStreamedMessages(t *testing.T) {
	const appends = 50
	dir, selection := t.TempDir(), NewSelection(nil, nil)
	if _, err := Restore(streamedBackup(t, appends), dir, selection); err != nil {
		t.Fatal(err)
	}
	s, err := archive.Open(archive.Options{Dir: dir, Kind: kindOf, Appends: archiveAppends})
	if err != nil {
		t.Fatal(err)
	}
	unindexed := 0
	usage, err := s.Usage(channelOf(lobby))
	err = errors.Join(err, s.ReadWithoutRuns(channelOf(lobby), archive.Range{}, func(archive.Serial, []byte) bool {
		unindexed++
		return true
	}))
	if err := errors.Join(err, s.Close()); err != nil || usage.Count != 1+appends || unindexed > appends {
		t.Errorf("%d publishes were restored, and %d are not in the index: %v", usage.Count, unindexed, err)
	}
}
