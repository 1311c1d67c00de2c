package wire

import (
	"bytes"
	"testing"
	"unicode/utf8"
)

func TestPlainWordsStopsAtEverySpecialByte(t *testing.T) {
	for _, filler := range []byte{' ', '!', '#', '[', ']', 0x7f} { // the neighbors of the special bytes
		for value := range 256 {
			for at := range 27 {
				text := bytes.Repeat([]byte{filler}, 27)
				text[at] = byte(value)
				want := 24
				if value >= utf8.RuneSelf || !jsonPlain[value] {
					want = at / 8 * 8
				}
				if got, ofString := plainWords(text), plainWords(string(text)); got != want || ofString != want {
					t.Fatalf("%q: got %d and %d, want %d", text, got, ofString, want)
				}
			}
		}
	}
}
