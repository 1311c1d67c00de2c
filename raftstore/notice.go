package raftstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"innkeeper/channel/event"
	"innkeeper/cluster/wire"
)

// Notice notes in a row of a table how things stand, and if that is news it tells apps of it by an event.
type Notice struct {
	Table, Key string
	Level      byte       // what the row says in its first byte; the same again is no news
	About      []byte     // the rest of the row
	Kind       event.Kind // LimitNear or LimitOver; 0 tells nobody
	Apps       []string
	Text       string // stands in the place of a channel
	TimeMs     int64  // set by Notify
}

// noticeAppsMax bounds how many apps one notice tells.
const noticeAppsMax = 10_000

// Notify commits a notice. Only a leader can; another node gets ErrNotLeader. It may be repeated after an unknown outcome.
func (e *Events) Notify(ctx context.Context, n Notice) error {
	if e.store.IsLeader() { // else it is refused
		if !e.store.config.Clock.Bounded() {
			return e.store.op("notify", errors.New("cluster time is not known yet"))
		}
		n.TimeMs, _ = e.store.tables.stamp()
	}
	b := n.append(nil)
	if err := checkCommand(b); err != nil {
		return e.store.op("notify", fmt.Errorf("%w: %w", ErrInvalid, err))
	}
	_, err := e.store.apply(ctx, b)
	return e.store.op("notify", err)
}

func (n *Notice) append(dst []byte) []byte {
	dst = wire.AppendBytes(cmdNotice.head(dst), n.Table)
	dst = wire.AppendBytes(dst, n.Key)
	dst = append(dst, n.Level)
	dst = wire.AppendBytes(dst, n.About)
	dst = append(dst, byte(n.Kind))
	dst = binary.AppendUvarint(dst, uint64(len(n.Apps)))
	for _, app := range n.Apps {
		dst = wire.AppendBytes(dst, app)
	}
	dst = wire.AppendBytes(dst, n.Text)
	return binary.AppendVarint(dst, n.TimeMs)
}

func decodeNotice(b []byte) (*Notice, error) {
	d := wire.Reader{Rest: b}
	n := &Notice{Table: d.String(tableNameMax), Key: d.String(tableKeyMax), Level: d.Byte(), About: d.Bytes(tableValueMax - 1), Kind: event.Kind(d.Byte())}
	count := d.Uvarint()
	if count > noticeAppsMax {
		d.Fail(fmt.Errorf("%d apps", count))
		count = 0
	}
	for range count {
		n.Apps = append(n.Apps, d.String(appBytesMax))
		if d.Err != nil {
			break
		}
	}
	n.Text, n.TimeMs = d.String(nameBytesMax), d.Varint()
	if err := d.End(); err != nil {
		return nil, err
	}
	if n.Table == "" || n.Key == "" || n.Kind != 0 && n.Kind != event.LimitNear && n.Kind != event.LimitOver {
		return nil, fmt.Errorf("notice in table %q, key %q, of kind %d", n.Table, n.Key, n.Kind)
	}
	return n, nil
}

// notice takes a notice in.
func (s *state) notice(n *Notice) tableVerdict {
	if tb := s.tables.byName[n.Table]; tb != nil {
		if old, there := tb.find(n.Key); there && len(old.value) > 0 && old.value[0] == n.Level {
			return tableVerdict{version: tb.version}
		}
	}
	v := s.tables.change(&tableChange{Put: Put{Table: n.Table, Key: n.Key, Value: append([]byte{n.Level}, n.About...)}, NowMs: n.TimeMs})
	if n.Kind == 0 {
		return v
	}
	for _, app := range n.Apps {
		s.events.append(&rawTransition{kind: n.Kind, app: []byte(app), name: []byte(n.Text), timeMs: n.TimeMs}, 0, 0)
	}
	return v
}
