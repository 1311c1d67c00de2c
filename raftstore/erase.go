package raftstore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"innkeeper/channel/event"
	"innkeeper/cluster/wire"
)

// erasedEvent replaces an event that was erased, because seqs must stay contiguous. It is a limit notice without an app: that has no pair,
// and no rule or reader selects it.
var erasedEvent = []byte{byte(event.LimitNear), 0, 0, 0}

// eraseCommand erases the events of an app up to a seq.
type eraseCommand struct {
	app  string
	upTo uint64
}

func (c eraseCommand) append(dst []byte) []byte {
	return binary.AppendUvarint(wire.AppendBytes(cmdEraseEvents.head(dst), c.app), c.upTo)
}

func decodeErase(b []byte) (eraseCommand, error) {
	d := wire.Reader{Rest: b}
	c := eraseCommand{app: d.String(appBytesMax), upTo: d.Uvarint()}
	if c.app == "" {
		d.Fail(errors.New("the app is missing"))
	}
	return c, d.End()
}

func (c eraseCommand) selects(e *rawEvent) bool { return e.seq <= c.upTo && string(e.app) == c.app }

// Erase permanently removes an app's events up to a seq. Call it only when HasChannels is false, so that no later event refers to
// them. Leader only.
func (e *Events) Erase(ctx context.Context, app string, upTo uint64) error {
	_, err := e.store.apply(ctx, eraseCommand{app, upTo}.append(nil))
	return e.store.op("erase events", err)
}

// HasAny reports whether an app has a channel that is occupied or open, or that has members or active regions, as applied here.
func (c *Channels) HasAny(app string) bool {
	c.store.fsm.mu.Lock()
	state := c.store.fsm.state
	parts := slices.Concat(freezeAll(state.parts), freezeAll(state.open), freezeAll(state.users), freezeAll(state.regions))
	c.store.fsm.mu.Unlock()
	return slices.ContainsFunc(parts, func(f frozen) bool {
		return !f.after(key{}, func(e entry) bool { return string(e.app) != app })
	})
}

func (s *state) eraseEvents(c eraseCommand) {
	s.events.erase(c)
	s.fold = s.fold.without(c)
	if index := s.events.index.apps[c.app]; index != nil { // a node that loads a snapshot does not find these events either
		index.seqs = append([]uint64(nil), seqsAfter(index.seqs, c.upTo)...)
	}
	for _, app := range []string{c.app, AllApps} {
		if b := s.backlogs.byApp[app]; b != nil {
			s.backlogs.set(app, backlog{b.folded.without(c), b.waiting.without(c)})
		}
	}
}

// erase replaces the chunks that have such events, because views share them.
func (l *eventLog) erase(c eraseCommand) {
	v, pattern := l.view(), wire.AppendBytes(nil, c.app)
	l.chunks = slices.Clone(l.chunks)
	for i, old := range v.chunks {
		if !bytes.Contains(old.data, pattern) {
			continue
		}
		start := (l.first/chunkEvents + uint64(i)) * chunkEvents
		next := &eventChunk{}
		v.walkRaw(max(start, l.first), func(e *rawEvent, raw []byte) bool {
			if c.selects(e) {
				raw = erasedEvent
			}
			next.off[e.seq%chunkEvents] = uint32(len(next.data))
			next.data = append(next.data, raw...)
			return e.seq+1 < start+chunkEvents
		})
		if l.chunks[i] = next; i < len(l.chunks)-1 {
			l.sealed += next.bytes() - old.bytes()
		}
	}
}

// without returns a copy of the fold that lacks such events.
func (f fold) without(c eraseCommand) fold {
	var w foldWriter
	f.walk(0, func(e *rawEvent, raw []byte) bool {
		if !c.selects(e) {
			w.add(e.seq, raw)
		}
		return true
	})
	return w.fold
}
