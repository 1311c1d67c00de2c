package stored

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/rs/xid"

	"innkeeper/archive"
	"innkeeper/channel"
	"innkeeper/cluster/tables"
)

// Messages are deleted for good through a table of the partition log: each node applies its rows to what it has in memory and on disk, and one
// that was down does so when it is back.

// TableDeletions has a channel.Forgotten per row. They stay for as long as a node may have been away.
const (
	TableDeletions = "forgotten"
	deletionsKept  = 400 * 24 * time.Hour
)

const (
	// deleteTimeout bounds how long a deletion is waited for.
	deleteTimeout = 10 * time.Second
	// deleteSlack is by how much later than Forgotten.UntilMs a deletion may reach other nodes, by their clocks.
	deleteSlack = 2 * time.Minute
)

// Delete has all nodes delete messages, and waits for those that can be reached: their memory has none of them then, and their disks follow.
// An empty channel or client is any.
func (m *Messages) Delete(ctx context.Context, app, name, clientID string) error {
	value, err := json.Marshal(channel.Forgotten{App: app, Name: name, ClientID: clientID, UntilMs: m.Clock.Now().UnixMilli()})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, deleteTimeout)
	defer cancel()
	version, err := m.Log.Put(ctx, tables.Put{Table: TableDeletions, Key: xid.New().String(), Value: value})
	if err != nil {
		return err
	}
	rows, _ := m.Log.Rows(TableDeletions)
	for _, row := range rows {
		var old channel.Forgotten
		if json.Unmarshal(row.Value, &old) == nil && m.Clock.Earliest().Sub(time.UnixMilli(old.UntilMs)) > deletionsKept {
			_, _ = m.Log.Delete(ctx, TableDeletions, row.Key) // the next deletion tries again
		}
	}
	return m.Spread(ctx, TableDeletions, version)
}

// ApplyDeletions has what the table says deleted: in memory at once, on disk beside, once for each row.
func (m *Messages) ApplyDeletions(rows []tables.Row) {
	for _, row := range rows {
		var f channel.Forgotten
		if err := json.Unmarshal(row.Value, &f); err != nil {
			m.Logger.Error("a deletion of messages cannot be read", "key", row.Key, "err", err)
			continue
		}
		m.forgetInMemory(f)
		m.mu.Lock()
		known := m.deletions[row.Key]
		m.deletions[row.Key] = true
		m.mu.Unlock()
		s := m.store.Load()
		if known || s == nil {
			continue
		}
		m.running.Go(func() {
			if done, err := s.Mark(deletionMark + row.Key); err == nil && done == nil {
				m.delete(s, row.Key, f)
			}
		})
	}
}

// forgetInMemory deletes messages in memory, as long as that may have them.
func (m *Messages) forgetInMemory(f channel.Forgotten) {
	if m.Clock.Earliest().Sub(time.UnixMilli(f.UntilMs)) < m.Retention+time.Hour { // clocks differ
		m.Forget(f)
	}
}

// logged are the deletions in the log.
func (m *Messages) logged() (list []channel.Forgotten) {
	rows, _ := m.Log.Rows(TableDeletions)
	for _, row := range rows {
		var f channel.Forgotten
		if json.Unmarshal(row.Value, &f) == nil { // ApplyDeletions logs the others
			list = append(list, f)
		}
	}
	return list
}

// deletionsOn are those in a list that concern a channel.
func deletionsOn(c archive.Channel, list []channel.Forgotten) (found []channel.Forgotten) {
	for _, f := range list {
		if f.In(c.App, c.Name) {
			found = append(found, f)
		}
	}
	return found
}

// withoutDeleted returns a remote.Plan.Entry that leaves out what was deleted: the other node may not have applied all deletions.
func (m *Messages) withoutDeleted() func(archive.Channel, archive.Serial, []byte) (archive.Entry, error) {
	all := m.logged()
	var last archive.Channel
	var deletions []channel.Forgotten // in last
	return func(c archive.Channel, at archive.Serial, data []byte) (archive.Entry, error) {
		if c != last {
			last, deletions = c, deletionsOn(c, all)
		}
		e, err := entryAt(at, data)
		if err == nil && len(deletions) > 0 {
			e.Data, err = channel.Rewrite(data, deletions...)
		}
		return e, err
	}
}

// deleteAgain repeats the deletions that came while a part was being fetched, on its channels: withoutDeleted may not have known them yet.
func (m *Messages) deleteAgain(s *archive.Store, p *part) {
	first, last, began := uint64(1<<64-1), uint64(0), p.since.Ms
	for _, from := range p.lacks {
		first, last, began = min(first, from.First), max(last, from.Last), min(began, from.until.Ms)
	}
	late := slices.DeleteFunc(m.logged(), func(f channel.Forgotten) bool { return f.UntilMs < began-deleteSlack.Milliseconds() })
	if len(late) > 0 {
		_, err := m.deleteFrom(s, first, last, late...)
		m.check(err)
	}
}

// delete applies a row of the log to this disk, and notes that it did.
func (m *Messages) delete(s *archive.Store, key string, f channel.Forgotten) {
	channels, err := m.deleteFrom(s, 0, 1<<64-1, f)
	if m.life.Err() != nil {
		return // the next start does it
	}
	if err == nil {
		err = s.SetMark(deletionMark+key, []byte{1}, nil)
	}
	if m.check(err) {
		m.forgetInMemory(f) // a new owner may have read them from this disk meanwhile
		m.Logger.Info("messages were deleted from this node's disk", "app", f.App, "channel", f.Name, "client_id", f.ClientID, "channels", channels)
	}
}

// deleteFrom deletes messages of channels whose hashes are from first to last. It returns how many channels the deletions concern.
func (m *Messages) deleteFrom(s *archive.Store, first, last uint64, deletions ...channel.Forgotten) (channels int, err error) {
	var list []archive.ChannelUsage
	err = s.Channels(first, last, archive.Channel{}, func(c archive.Channel, u archive.Usage) bool {
		if len(deletionsOn(c, deletions)) > 0 {
			list = append(list, archive.ChannelUsage{Channel: c, Usage: u})
		}
		return m.life.Err() == nil
	})
	for _, c := range list {
		if err == nil {
			err = m.deleteIn(s, c.Channel, c.Keep, deletionsOn(c.Channel, deletions))
		}
	}
	return len(list), err
}

// deleteIn deletes messages of a channel, which has the bounds keep.
func (m *Messages) deleteIn(s *archive.Store, c archive.Channel, keep archive.Keep, deletions []channel.Forgotten) error {
	var changed []archive.Entry
	var bad error
	err := s.Read(c, archive.Range{}, func(at archive.Serial, data []byte) bool {
		if left, err := channel.Rewrite(data, deletions...); err != nil {
			bad = err
		} else if !bytes.Equal(left, data) {
			e, _ := entryAt(at, data) // Rewrite could read it
			e.Data = left
			changed = append(changed, e)
		}
		return m.life.Err() == nil
	})
	if err != nil || m.life.Err() != nil {
		return err
	}
	if bad != nil {
		m.Logger.Error("some stored messages cannot be read, and are not deleted", "app", c.App, "channel", c.Name, "err", bad)
	}
	if len(changed) == 0 {
		return nil
	}
	if now := m.Persist(c.App, c.Name); now != (channel.Persist{}) {
		keep = keepOf(c.Name, now) // otherwise what is left stays as long as the settings before said
	}
	done := make(chan error, 1)
	if err := s.Write(c, keep, changed, func(err error) { done <- err }); err != nil {
		return err
	}
	return <-done
}
