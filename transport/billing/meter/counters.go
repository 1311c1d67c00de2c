package meter

import (
	"encoding/binary"
	"errors"

	"innkeeper/cluster/wire"
)

// Counter names one of the things that are counted.
type Counter int

// The counters. They are on disk and on links: the order is never changed, new ones come last.
const (
	ChannelsOpened Counter = iota
	ChannelsRefused
	ConnectionsOpened
	ConnectionsRefused
	InboundRealtime      // messages
	InboundRealtimeBytes // of their data
	InboundREST
	InboundRESTBytes
	OutboundRealtime
	OutboundRealtimeBytes
	TokenRequests // succeeded
	TokenRequestsFailed
	APIRequests // all others; succeeded
	APIRequestsFailed
	TokenRequestsRefused // because of a limit
	APIRequestsRefused
	InboundRealtimeRefused // messages, because of a limit
	InboundRealtimeFailed  // for another reason
	InboundRESTRefused
	InboundRESTFailed
	ConnectionsFailed // refused, but not because of a limit

	// Rows from below feature level 7 lack these. They are not part of Messages and Bytes.
	PresencePublished
	PresencePublishedBytes
	PresenceDelivered
	PresenceDeliveredBytes
	HistoryRead // messages and presence events
	HistoryReadBytes

	numCounters
)

// Counters are totals since some beginning.
type Counters [numCounters]uint64

// Add adds o.
func (c *Counters) Add(o *Counters) {
	for i, v := range o {
		c[i] += v
	}
}

// sub takes o away, as far as it is there.
func (c *Counters) sub(o *Counters) {
	for i, v := range o {
		c[i] -= min(c[i], v)
	}
}

// append writes the number of counters that are not zero, then each with its number. The values of extra follow as counters from
// firstExtra on. The caller appends the given number of further counters. All counter numbers are below 128, and so take one byte.
func (c *Counters) append(dst []byte, further int, extra ...uint64) []byte {
	lists := [...][]uint64{c[:], extra}
	for _, list := range lists {
		for _, v := range list {
			if v != 0 {
				further++
			}
		}
	}
	dst = binary.AppendUvarint(dst, uint64(further))
	for n, list := range lists {
		for i, v := range list {
			if v != 0 {
				dst = binary.AppendUvarint(append(dst, byte(n*firstExtra+i)), v)
			}
		}
	}
	return dst
}

// firstExtra numbers values that are stored like counters, because released versions skip the counters that they do not know.
const firstExtra = 100

// Messages is the number of messages published plus those delivered.
func (c *Counters) Messages() uint64 {
	return c[InboundRealtime] + c[InboundREST] + c[OutboundRealtime]
}

// Flow returns the messages published and those delivered.
func (c *Counters) Flow() (in, out uint64) {
	return c[InboundRealtime] + c[InboundREST], c[OutboundRealtime]
}

// Bytes is the size of the messages published plus those delivered.
func (c *Counters) Bytes() uint64 {
	return c[InboundRealtimeBytes] + c[InboundRESTBytes] + c[OutboundRealtimeBytes]
}

// Traffic is the number of all messages, presence events and messages from history. These are the counters on a bill.
func (c *Counters) Traffic() uint64 {
	return c.Messages() + c[PresencePublished] + c[PresenceDelivered] + c[HistoryRead]
}

var errBad = errors.New("meter: the data is truncated or has an unknown format")

// reader adds the field types of the meter.
type reader struct {
	wire.Reader
	attached [numAttachments][]byte
}

func newReader(b []byte) reader { return reader{Reader: wire.Reader{Rest: b}} }

func (r *reader) int() int64 { return int64(r.Uvarint()) }

// count reads the number of the elements that follow, each of which takes at least the given number of bytes.
func (r *reader) count(bytes int) int {
	n := r.Count(len(r.Rest))
	if n > len(r.Rest)/bytes {
		r.Fail(errBad)
		return 0
	}
	return n
}

// bytes reads what appendString wrote, without a copy.
func (r *reader) bytes() []byte { return r.Bytes(len(r.Rest)) }

func (r *reader) version(want uint64) {
	if r.Uvarint() != want {
		r.Fail(errBad)
	}
}

// err reports any failure as errBad.
func (r *reader) err() error {
	if r.Err != nil {
		return errBad
	}
	return nil
}

// counters skips those that this version does not know. It stores the values from firstExtra on in extra.
func (r *reader) counters(extra ...uint64) (c Counters) {
	for kind := range r.attached {
		r.attached[kind] = r.attached[kind][:0]
	}
	for range r.count(2) {
		i, v := r.Uvarint(), r.Uvarint()
		if i < uint64(numCounters) {
			c[i] = v
		} else if kind := i - firstAttachment; kind < uint64(numAttachments) {
			r.addPiece(attachment(kind), v)
		} else if i -= firstExtra; i < uint64(len(extra)) {
			extra[i] = v
		}
	}
	return c
}

func (r *reader) end() error {
	if r.End() != nil {
		return errBad
	}
	return nil
}

func appendString[T string | []byte](dst []byte, s T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}
