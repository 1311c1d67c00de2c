// Package remote reads the message archive of another node, and brings an archive in line with it.
//
//   - [Serve] answers a request; [Archive] asks, through whatever carries requests between nodes.
//   - [Fetch] copies what an archive lacks: channels that are the same on both sides cost one row of a list.
package remote

import (
	"bytes"
	"fmt"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"innkeeper/archive"
)

// Source is what can be read of an archive, by this node or another one.
type Source interface {
	Read(c archive.Channel, r archive.Range, yield func(at archive.Serial, data []byte) bool) error
	Changes(c archive.Channel, from, to archive.Serial, yield func(of, at archive.Serial, data []byte) bool) error
	Channels(first, last uint64, after archive.Channel, yield func(archive.Channel, archive.Usage) bool) error
	Digests(c archive.Channel, r archive.Range, yield func(archive.Digest) bool) error
}

type op uint8

const (
	opRead op = iota + 1
	opChanges
	opChannels
	opDigests
)

// The bounds of one answer.
const (
	answerBytes    = 256 << 10
	answerChannels = 2000
	answerDigests  = 1000
	answerTime     = time.Second // of digests, for which all is read
)

type request struct {
	Op          op
	Channel     archive.Channel
	Range       archive.Range
	From, To    archive.Serial
	Of, At      archive.Serial // changes behind this one
	First, Last uint64
}

type answer struct {
	Entries  []entry
	Channels []channel
	Digests  []archive.Digest
	More     bool
}

type entry struct {
	Of, At archive.Serial
	Data   []byte
}

type channel struct {
	Channel archive.Channel
	Usage   archive.Usage
}

// Serve answers a request of an Archive.
func Serve(from Source, payload []byte) ([]byte, error) {
	var q request
	if err := msgpack.Unmarshal(payload, &q); err != nil {
		return nil, err
	}
	var a answer
	bytes, began := 0, time.Now()
	add := func(of, at archive.Serial, data []byte) bool {
		if a.More = bytes >= answerBytes; a.More {
			return false
		}
		bytes += len(data) + 32
		a.Entries = append(a.Entries, entry{Of: of, At: at, Data: append([]byte(nil), data...)})
		return true
	}
	var err error
	switch q.Op {
	case opRead:
		err = from.Read(q.Channel, q.Range, func(at archive.Serial, data []byte) bool { return add(archive.Serial{}, at, data) })
	case opChanges:
		err = from.Changes(q.Channel, q.From, q.To, func(of, at archive.Serial, data []byte) bool {
			return of.Less(q.Of) || of == q.Of && !q.At.Less(at) || add(of, at, data)
		})
	case opChannels:
		err = from.Channels(q.First, q.Last, q.Channel, func(c archive.Channel, u archive.Usage) bool {
			if a.More = len(a.Channels) == answerChannels; a.More {
				return false
			}
			a.Channels = append(a.Channels, channel{Channel: c, Usage: u})
			return true
		})
	case opDigests:
		err = from.Digests(q.Channel, q.Range, func(d archive.Digest) bool {
			if a.More = len(a.Digests) == answerDigests || len(a.Digests) > 0 && time.Since(began) > answerTime; a.More {
				return false
			}
			a.Digests = append(a.Digests, d)
			return true
		})
	default:
		err = fmt.Errorf("request %d for stored messages is not known", q.Op)
	}
	if err != nil {
		return nil, err
	}
	return encode(&a)
}

// encode writes fields with their names, so that a later version may add some, but for those that are zero.
func encode(m any) ([]byte, error) {
	var b bytes.Buffer
	enc := msgpack.NewEncoder(&b)
	enc.SetOmitEmpty(true)
	err := enc.Encode(m)
	return b.Bytes(), err
}

// Archive is that of another node.
type Archive struct {
	Ask func(payload []byte) ([]byte, error)
}

var _ Source = Archive{}

func (r Archive) ask(q *request) (*answer, error) {
	payload, err := encode(q)
	if err != nil {
		return nil, err
	}
	if payload, err = r.Ask(payload); err != nil {
		return nil, err
	}
	var a answer
	return &a, msgpack.Unmarshal(payload, &a)
}

// Read implements Source.
func (r Archive) Read(c archive.Channel, span archive.Range, yield func(archive.Serial, []byte) bool) error {
	for {
		a, err := r.ask(&request{Op: opRead, Channel: c, Range: span})
		if err != nil {
			return err
		}
		for i := range a.Entries {
			if !yield(a.Entries[i].At, a.Entries[i].Data) {
				return nil
			}
		}
		if !a.More || len(a.Entries) == 0 {
			return nil
		}
		last := a.Entries[len(a.Entries)-1].At
		switch {
		case !span.Backwards:
			span.After = last
		case last.N > 0:
			span.Until = archive.Serial{Ms: last.Ms, N: last.N - 1}
		default:
			span.Until = archive.Serial{Ms: last.Ms - 1, N: 1<<16 - 1}
		}
	}
}

// Changes implements Source.
func (r Archive) Changes(c archive.Channel, from, to archive.Serial, yield func(of, at archive.Serial, data []byte) bool) error {
	q := &request{Op: opChanges, Channel: c, From: from, To: to}
	for {
		a, err := r.ask(q)
		if err != nil {
			return err
		}
		for i := range a.Entries {
			if e := &a.Entries[i]; !yield(e.Of, e.At, e.Data) {
				return nil
			}
		}
		if !a.More || len(a.Entries) == 0 {
			return nil
		}
		q.Of, q.At = a.Entries[len(a.Entries)-1].Of, a.Entries[len(a.Entries)-1].At
	}
}

// Channels implements Source.
func (r Archive) Channels(first, last uint64, after archive.Channel, yield func(archive.Channel, archive.Usage) bool) error {
	for {
		a, err := r.ask(&request{Op: opChannels, Channel: after, First: first, Last: last})
		if err != nil {
			return err
		}
		for i := range a.Channels {
			if !yield(a.Channels[i].Channel, a.Channels[i].Usage) {
				return nil
			}
		}
		if !a.More || len(a.Channels) == 0 {
			return nil
		}
		after = a.Channels[len(a.Channels)-1].Channel
	}
}

// Digests implements Source.
func (r Archive) Digests(c archive.Channel, span archive.Range, yield func(archive.Digest) bool) error {
	for {
		a, err := r.ask(&request{Op: opDigests, Channel: c, Range: span})
		if err != nil {
			return err
		}
		for i := range a.Digests {
			if !yield(a.Digests[i]) {
				return nil
			}
		}
		if !a.More || len(a.Digests) == 0 {
			return nil
		}
		span.After = a.Digests[len(a.Digests)-1].Last
	}
}
