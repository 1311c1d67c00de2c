package fsm

import (
	"bytes"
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
	c := eraseCommand{app: d.String(maxAppBytes), upTo: d.Uvarint()}
	if c.app == "" {
		d.Fail(errors.New("the app is missing"))
	}
	return c, d.End()
}

func (c eraseCommand) selects(e *rawEvent) bool { return e.seq <= c.upTo && string(e.app) == c.app }

func (l *EventLog) eraseEvents(c eraseCommand) {
	l.shared.erase(c)
	l.fold = l.fold.without(c)
	if index := l.shared.index.apps[c.app]; index != nil { // a node that loads a snapshot does not find these events either
		index.seqs = append([]uint64(nil), seqsAfter(index.seqs, c.upTo)...)
	}
	for _, app := range []string{c.app, AllApps} {
		if b := l.backlogs.byApp[app]; b != nil {
			l.backlogs.set(app, backlog{b.folded.without(c), b.waiting.without(c)})
		}
	}
}

// erase replaces the chunks that have such events, because views share them.
func (l *sharedLog) erase(c eraseCommand) {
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
			} else {
				next.channels.add(&e.rawTransition, e.seq%chunkEvents)
			}
			next.off[e.seq%chunkEvents] = uint32(len(next.data))
			next.data = append(next.data, raw...)
			return e.seq+1 < start+chunkEvents
		})
		slices.Sort(next.channels)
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
