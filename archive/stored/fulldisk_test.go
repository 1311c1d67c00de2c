package stored

import (
	"testing"

	"innkeeper/archive"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
)

func TestFullDiskConfirmsPublishesForRulesWithoutStoringThem(t *testing.T) {
	w := newWorld(t)
	c := w.config("a")
	c.free = func(*archive.Store) (free, total uint64, err error) { return 1 << 21, 1 << 30, nil }
	m, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	keep := channel.Persist{Age: archive.BacklogAge, UntilSent: true}
	m.Prepare(keep)
	m.watchDisk(m.store.Load(), true)
	one := history.Encode(&frame.Delivery{Serial: w.at(1).Format("x"), Messages: []frame.Message{{Kind: frame.StringData, Data: []byte("text")}}})
	w.await("the write", func(done func()) { m.Write(lobby, keep, []channel.Stored{one}, done) })
	if stored, dropped := m.usage(lobby).Count, m.Dropped(lobby.App); stored != 0 || dropped != w.at(1) {
		t.Errorf("%d publishes are stored, and rules may miss those up to %s", stored, dropped.Position())
	}
}
