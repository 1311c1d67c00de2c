// Package bom handles the byte order marks that programs on Windows write.
package bom

import (
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Strip removes a leading byte order mark, and converts the text to UTF-8 if the mark is that of UTF-16. It returns text without a mark
// unchanged.
func Strip(text []byte) []byte {
	// Every mark begins with one of the bytes EF, FE and FF. Most requests and frames therefore need no copy.
	if len(text) == 0 || text[0] < 0xEF {
		return text
	}
	decoded, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), text) // the decoder replaces invalid sequences, and never fails
	return decoded
}
