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

// append writes the number of counters that are not zero, then each with its number.
// The values of extra follow as counters from firstExtra on. All numbers but the values are below 128, and so take one byte.
func (c *Counters) append(dst []byte, extra ...uint64) []byte {
	count := len(dst)
	dst = append(dst, 0)
	for i, v := range c {
		if v != 0 {
			dst = binary.AppendUvarint(append(dst, byte(i)), v)
			dst[count]++
		}
	}
	for i, v := range extra {
		if v != 0 {
			dst = binary.AppendUvarint(append(dst, byte(firstExtra+i)), v)
			dst[count]++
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

// Bytes is the size of the messages published plus those delivered.
func (c *Counters) Bytes() uint64 {
	return c[InboundRealtimeBytes] + c[InboundRESTBytes] + c[OutboundRealtimeBytes]
}

var errBad = errors.New("meter: the data is truncated or has an unknown format")

// reader adds the field types of the meter.
type reader struct{ wire.Reader }

func newReader(b []byte) reader { return reader{wire.Reader{Rest: b}} }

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
	for range r.count(2) {
		i, v := r.Uvarint(), r.Uvarint()
		if i < uint64(numCounters) {
			c[i] = v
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

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}
