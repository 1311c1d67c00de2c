package channel

import "innkeeper/channel/frame"

// Stamp is a place in a channel's messages: the instant it was taken and a count within that millisecond. A channel's
// stamps only ever grow, whatever the clock does. The zero Stamp is below all.
type Stamp struct{ at uint64 } // the milliseconds above the 16 bits of the count

const (
	countBits = 16
	countMax  = 999 // of a point; publishes stay below
	// Stamps from elsewhere beyond this are not believed: they would leave too few digits to go on above them.
	msMax = 99_000_000_000_000
)

// StampOf makes the stamp of an instant and a count within its millisecond.
func StampOf(ms int64, n uint16) Stamp {
	return Stamp{uint64(min(max(ms, 0), 1<<(64-countBits)-1))<<countBits | uint64(n)}
}

// Parts are what StampOf makes a stamp of.
func (p Stamp) Parts() (ms int64, n uint16) { return p.ms(), p.n() }

func (p Stamp) ms() int64 { return int64(p.at >> countBits) }
func (p Stamp) n() uint16 { return uint16(p.at) }

func (p Stamp) less(q Stamp) bool { return p.at < q.at }

// after is the next stamp above p at wall time ms.
func (p Stamp) after(ms int64) Stamp {
	switch {
	case ms > p.ms():
		return StampOf(ms, 0)
	case p.n() < countMax-1:
		return p.next()
	default:
		return StampOf(p.ms()+1, 0)
	}
}

// pointAt is the last stamp of a millisecond. No publish has it: it says where an attachment begins on a channel of which
// nothing is kept.
func pointAt(ms int64) Stamp { return StampOf(ms, countMax) }

// before is the greatest stamp below p.
func (p Stamp) before() Stamp {
	if p.n() == 0 {
		return pointAt(p.ms() - 1)
	}
	return Stamp{p.at - 1}
}

// next is the stamp right above p, which is no point.
func (p Stamp) next() Stamp { return Stamp{p.at + 1} }

func (p Stamp) isPoint() bool { return p.n() == countMax }

// serial is the stamp's text: 14 digits of milliseconds, "-", 3 digits of count, "@" and the series. As text it
// sorts as the positions do.
func (p Stamp) serial(series string) string {
	var space [64]byte
	b := appendPadded(space[:0], p.ms(), 14)
	b = append(b, '-')
	b = appendPadded(b, int64(p.n()), 3)
	b = append(b, '@')
	b = append(b, series...)
	return string(b)
}

// position is the serial without its series.
func (p Stamp) position() string {
	var space [positionBytes]byte
	b := appendPadded(space[:0], p.ms(), 14)
	b = append(b, '-')
	return string(appendPadded(b, int64(p.n()), 3))
}

func appendPadded(b []byte, v int64, width int) []byte {
	start := len(b)
	for range width {
		b = append(b, '0')
	}
	for i := len(b) - 1; i >= start && v > 0; i-- {
		b[i] = byte('0' + v%10)
		v /= 10
	}
	return b
}

// parseSerial reads a serial's stamp; the series and what follows it are ignored. Text of another form gives the zero
// Stamp.
func parseSerial(s string) Stamp {
	if len(s) < positionBytes || s[14] != '-' || len(s) > positionBytes && s[positionBytes] != '@' {
		return Stamp{}
	}
	ms, n := parseDigits(s[:14]), parseDigits(s[15:positionBytes])
	if ms < 0 || ms > msMax || n < 0 {
		return Stamp{}
	}
	return StampOf(ms, uint16(n))
}

// parseDigits returns the value of at most 18 decimal digits, or -1 for other text. Each publish parses several serials, so this
// omits the overflow checks of strconv.
func parseDigits(s string) (v int64) {
	for i := range len(s) {
		digit := s[i] - '0'
		if digit > 9 {
			return -1
		}
		v = v*10 + int64(digit)
	}
	return v
}

// positionBytes is how long the part of a serial is that says where it stands; the series follows.
const positionBytes = frame.PositionBytes

// SerialPosition is the part of a serial that says where it stands in its channel. Positions sort as texts.
func SerialPosition(serial string) string { return frame.SerialPosition(serial) }
