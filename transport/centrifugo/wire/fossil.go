package wire

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"github.com/centrifugal/fdelta"
)

// fossilDelta returns a delta in Fossil's format from base to target, or nil if it would not be shorter than target. If text is set,
// target must be valid UTF-8, and so is the delta, which can then travel in a JSON string.
func fossilDelta(base, target []byte, text bool) []byte {
	delta := fdelta.Create(base, target)
	if text && !utf8.Valid(delta) {
		delta = alignCuts(delta, target)
	}
	if len(delta) >= len(target) {
		return nil
	}
	return delta
}

// alignCuts rewrites a delta so that no literal begins or ends inside a character of target. It shortens each copy to whole
// characters, and sends the rest as literals.
//
// A delta is "size\n", then copies ("length@offset,") and literals ("length:bytes"), then "checksum;".
func alignCuts(delta, target []byte) []byte {
	header := bytes.IndexByte(delta, '\n') + 1
	out, rest := bytes.Clone(delta[:header]), delta[header:]
	position, written := 0, 0 // in target
	literalUpTo := func(end int) {
		if end > written {
			out = append(append(appendInt(out, end-written), ':'), target[written:end]...)
		}
	}
	for {
		length, op, after := cutInt(rest)
		switch op {
		case ':':
			rest = after[length:]
		case '@':
			var offset int
			offset, _, rest = cutInt(after)
			start, end := position, position+length
			for start < end && !utf8.RuneStart(target[start]) {
				start++
			}
			for end > start && end < len(target) && !utf8.RuneStart(target[end]) {
				end--
			}
			if start < end {
				literalUpTo(start)
				out = append(appendInt(append(appendInt(out, end-start), '@'), offset+start-position), ',')
				written = end
			}
		default:
			literalUpTo(len(target))
			return append(out, rest...) // the checksum
		}
		position += length
	}
}

const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz~"

func appendInt(dst []byte, n int) []byte {
	if n >= len(digits) {
		dst = appendInt(dst, n/len(digits))
	}
	return append(dst, digits[n%len(digits)])
}

// cutInt reads a number and the character that ends it.
func cutInt(b []byte) (n int, terminator byte, rest []byte) {
	for i, c := range b {
		digit := strings.IndexByte(digits, c)
		if digit < 0 {
			return n, c, b[i+1:]
		}
		n = n*len(digits) + digit
	}
	return n, 0, nil
}
