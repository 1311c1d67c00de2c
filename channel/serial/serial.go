// Package serial defines positions in a channel, and the serials that clients see.
//
// A serial has the form "01726585978590-001@series". The part before "@" is the position: 14 digits of Unix milliseconds and a counter
// of 3 digits. Positions sort as text. The series identifies the boot of the owner that assigned the serial and, if the app's ID was
// used before, the app's incarnation. The serial of a message appends ":" and its index within the publish.
package serial

import (
	"cmp"
	"strconv"
	"strings"

	"innkeeper/channel/frame"
)

// Stamp is the binary form of a position. The stamps of a channel always increase, even if the clock goes back. The zero Stamp
// precedes all others.
//
// The last stamp of each millisecond is a point. No publish has one; it marks where an attachment begins in a channel without history.
type Stamp struct{ bits uint64 } // milliseconds above the counter

const (
	counterBits  = 16
	pointCounter = 999
	// maxUnixMs bounds parsed stamps, so that there are always enough digits left to continue after them.
	maxUnixMs = 99_000_000_000_000
)

// At returns the stamp with a Unix time in milliseconds and a counter.
func At(unixMs int64, counter uint16) Stamp {
	return Stamp{uint64(min(max(unixMs, 0), 1<<(64-counterBits)-1))<<counterBits | uint64(counter)}
}

// Point returns the last stamp of a millisecond.
func Point(unixMs int64) Stamp { return At(unixMs, pointCounter) }

// Max returns the later of two stamps.
func Max(a, b Stamp) Stamp { return Stamp{max(a.bits, b.bits)} }

// Parts returns the arguments of At.
func (s Stamp) Parts() (unixMs int64, counter uint16) { return s.UnixMs(), s.counter() }

// UnixMs returns the stamp's time.
func (s Stamp) UnixMs() int64 { return int64(s.bits >> counterBits) }

func (s Stamp) counter() uint16 { return uint16(s.bits) }

// IsZero reports whether s is the zero Stamp.
func (s Stamp) IsZero() bool { return s.bits == 0 }

// IsPoint reports whether s is the last stamp of its millisecond.
func (s Stamp) IsPoint() bool { return s.counter() == pointCounter }

// Less reports whether s precedes other.
func (s Stamp) Less(other Stamp) bool { return s.bits < other.bits }

// Compare returns -1, 0 or 1 if s precedes, equals or follows other.
func (s Stamp) Compare(other Stamp) int { return cmp.Compare(s.bits, other.bits) }

// Advance returns the stamp of a publish that follows s at a Unix time.
func (s Stamp) Advance(unixMs int64) Stamp {
	switch {
	case unixMs > s.UnixMs():
		return At(unixMs, 0)
	case s.counter() < pointCounter-1:
		return s.Next()
	default:
		return At(s.UnixMs()+1, 0)
	}
}

// Prev returns the stamp immediately before s.
func (s Stamp) Prev() Stamp {
	if s.counter() == 0 {
		return Point(s.UnixMs() - 1)
	}
	return Stamp{s.bits - 1}
}

// Next returns the stamp immediately after s, which must not be a point.
func (s Stamp) Next() Stamp { return Stamp{s.bits + 1} }

// Distance returns a number from which Back restores earlier. It is small for stamps that are close.
func (s Stamp) Distance(earlier Stamp) uint64 { return s.bits - earlier.bits }

// Back is the inverse of Distance.
func (s Stamp) Back(distance uint64) Stamp { return Stamp{s.bits - distance} }

// Format returns the serial of s in a series.
func (s Stamp) Format(series string) string {
	var space [64]byte
	return string(append(append(s.appendPosition(space[:0]), '@'), series...))
}

// Position returns the serial of s without a series.
func (s Stamp) Position() string {
	var space [frame.PositionBytes]byte
	return string(s.appendPosition(space[:0]))
}

func (s Stamp) appendPosition(b []byte) []byte {
	return appendPadded(append(appendPadded(b, s.UnixMs(), 14), '-'), int64(s.counter()), 3)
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

// Parse returns the stamp of a serial or a position, or the zero Stamp for any other text.
func Parse(text string) Stamp {
	const end = frame.PositionBytes
	if len(text) < end || text[14] != '-' || len(text) > end && text[end] != '@' {
		return Stamp{}
	}
	unixMs, counter := parseDigits(text[:14]), parseDigits(text[15:end])
	if unixMs < 0 || unixMs > maxUnixMs || counter < 0 {
		return Stamp{}
	}
	return At(unixMs, uint16(counter))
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

// OfMessage returns the serial of the message with an index in a publish. The index has at least three digits.
func OfMessage(publish string, index int) string {
	var space [80]byte
	b := append(append(space[:0], publish...), ':')
	if index > 999 {
		return string(strconv.AppendInt(b, int64(index), 10))
	}
	return string(appendPadded(b, int64(index), 3))
}

// SplitMessage is the inverse of OfMessage. ok is false if the serial does not end with a valid index.
func SplitMessage(message string) (publish string, index int, ok bool) {
	i := strings.LastIndexByte(message, ':')
	if i < 0 {
		return message, 0, false
	}
	n, err := strconv.ParseUint(message[i+1:], 10, 16)
	return message[:i], int(n), err == nil
}

// PublishOf returns the stamp of the publish that created the message with a serial.
func PublishOf(message string) Stamp {
	publish, _, _ := SplitMessage(message)
	return Parse(publish)
}
