package archive

import (
	"cmp"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
)

// Positions says how far individual rules have delivered a channel. It is an encoded list that is sorted by rule, so that a Usage stays comparable.
type Positions string

const (
	positionBytes = 8 + serialBytes
	// positionsMax bounds the list of a channel. A rule that loses its position repeats messages, but misses none.
	positionsMax = 256
)

// All yields each rule with its position.
func (p Positions) All() iter.Seq2[uint64, Serial] {
	return func(yield func(uint64, Serial) bool) {
		for b := []byte(p); len(b) >= positionBytes; b = b[positionBytes:] {
			if !yield(binary.BigEndian.Uint64(b), serialAt(b[8:])) {
				return
			}
		}
	}
}

// Of returns the position of a rule, or zero.
func (p Positions) Of(rule uint64) Serial {
	for listed, at := range p.All() {
		if listed == rule {
			return at
		}
	}
	return Serial{}
}

// Entries returns the writes that raise the positions of another archive to these.
func (p Positions) Entries() (list []Entry) {
	for rule, at := range p.All() {
		list = append(list, Entry{At: at, Sent: true, Rule: rule})
	}
	return list
}

// with raises the position of a rule. If the list is too long then, it loses its lowest position.
func (p Positions) with(rule uint64, at Serial) Positions {
	byRule := maps.Collect(p.All())
	byRule[rule] = later(byRule[rule], at)
	rules := slices.Sorted(maps.Keys(byRule))
	if len(rules) > positionsMax {
		lowest := slices.MinFunc(rules, func(a, b uint64) int { return cmp.Or(byRule[a].Compare(byRule[b]), cmp.Compare(a, b)) })
		rules = slices.DeleteFunc(rules, func(rule uint64) bool { return rule == lowest })
	}
	var b []byte
	for _, rule := range rules {
		b = appendPosition(b, rule, byRule[rule])
	}
	return Positions(b)
}

// after returns the positions that are beyond a serial.
func (p Positions) after(sent Serial) Positions {
	var b []byte
	for rule, at := range p.All() {
		if sent.Less(at) {
			b = appendPosition(b, rule, at)
		}
	}
	return Positions(b)
}

func appendPosition(b []byte, rule uint64, at Serial) []byte {
	return appendSerial(binary.BigEndian.AppendUint64(b, rule), at)
}

// LacksProgress reports whether another archive knows that a rule has delivered more of the channel than this usage says.
func (u *Usage) LacksProgress(other *Usage) bool {
	for rule, at := range other.Ahead.All() {
		if later(u.Sent, u.Ahead.Of(rule)).Less(at) {
			return true
		}
	}
	return u.Sent.Less(other.Sent)
}
