package stored

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
	"time"

	"innkeeper/channel"
	"innkeeper/cluster/tables"
)

// deletes puts a deletion into the log. No node has applied it.
func (w *world) deletes(client string, until int) {
	w.Helper()
	value, err := json.Marshal(channel.Forgotten{App: "demo", ClientID: client, UntilMs: w.began + int64(until)})
	if err == nil {
		_, err = w.log.Put(w.Context(), tables.Put{Table: TableDeletions, Key: client, Value: value})
	}
	if err != nil {
		w.Fatal(err)
	}
}

// Messages that were deleted long ago do not come back from a node that has not applied that. No partition that is fetched has the disk
// searched for them again.
func TestDeletedMessagesAreNotFetched(t *testing.T) {
	w := newWorld(t)
	w.start("a")
	w.joins("a", 0)
	w.publishAs("alice", 1, 2, "a")
	w.publishAs("bob", 3, 4, "a")
	w.deletes("alice", 2)

	var log bytes.Buffer
	c := w.config("b")
	c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	b := w.open(c)
	b.Prepare(hour)
	rows, _ := w.log.Rows(TableDeletions)
	b.ApplyDeletions(rows)
	w.eventually("deletion on b", func() bool {
		done, err := b.store.Load().Mark(deletionMark + "alice")
		return err == nil && done != nil
	})
	later := int(2 * deleteSlack.Milliseconds())
	w.joins("b", later, "a")
	w.whole("3 4", 0, "b")
	w.joins("b", 2*later, "a")
	w.whole("3 4", 0, "b")
	w.stop("a", "b")
	if n := strings.Count(log.String(), "messages were deleted"); n != 1 {
		t.Errorf("the log says %d times that messages were deleted, want once:\n%s", n, log.String())
	}
}

// A deletion that comes while a partition is fetched is repeated on its channels, and on no others.
func TestLateDeletions(t *testing.T) {
	w := newWorld(t)
	a := w.start("a")
	defer w.stop("a")
	w.publishAs("alice", 1, 2, "a")
	w.publishAs("bob", 3, 4, "a")
	w.deletes("alice", int(time.Minute.Milliseconds()))
	fetched := func(first, last uint64) *part {
		return (*part)(nil).next(at(w.began), []channel.Holders{{First: first, Last: last, Nodes: []string{"b"}}})
	}
	for _, c := range []struct {
		first, last uint64
		want        string
	}{{0, lobby.Hash - 1, "1 2 3 4"}, {lobby.Hash + 1, 1<<64 - 1, "1 2 3 4"}, {lobby.Hash, lobby.Hash, "3 4"}} {
		a.deleteAgain(a.store.Load(), fetched(c.first, c.last))
		if got := w.read("a", channel.StoredRange{}, 0); got != c.want {
			t.Errorf("channels from %d to %d were fetched: %s is left of %d, want %s", c.first, c.last, got, lobby.Hash, c.want)
		}
	}
}
