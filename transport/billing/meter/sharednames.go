package meter

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// A series has five compositions, which mostly repeat the same app IDs and prefixes. With long names, those would be most of the state.
// Each name is therefore stored once per series: as 0 and its text the first time, and then as its position from 1.

// appendCompositions encodes the compositions of a series. Each is its first byte plus 1 and its parts, or 0 if the row has none.
func appendCompositions(dst []byte, s *series) []byte {
	names := make([][]byte, 0, 2*maxPrefixParts)
	for _, row := range s.rows() {
		if row.composition == "" {
			dst = append(dst, 0)
			continue
		}
		dst = append(dst, row.composition[0]+1, 0)
		parts := len(dst) - 1 // there are fewer than 128
		for r := newReader([]byte(row.composition[1:])); len(r.Rest) > 0 && r.Err == nil; dst[parts]++ {
			for _, name := range [...][]byte{r.bytes(), r.bytes()} {
				position := 1 + slices.IndexFunc(names, func(known []byte) bool { return bytes.Equal(known, name) })
				dst = binary.AppendUvarint(dst, uint64(position))
				if position == 0 {
					dst, names = appendString(dst, name), append(names, name)
				}
			}
			dst = appendCounts(dst, r.int(), r.int())
		}
	}
	return dst
}

// readCompositions is the inverse of appendCompositions.
func readCompositions(r *reader, s *series) {
	names, encoded := make([][]byte, 0, 2*maxPrefixParts), make([]byte, 0, 256)
	name := func() []byte {
		position := r.Uvarint()
		if position > uint64(len(names)) {
			r.Fail(errBad)
			return nil
		}
		if position == 0 {
			names = append(names, r.bytes())
			position = uint64(len(names))
		}
		return names[position-1]
	}
	for _, row := range s.rows() {
		first := r.Uvarint()
		if first == 0 {
			continue
		}
		encoded = append(encoded[:0], byte(first-1))
		for range r.Count(maxPrefixParts + maxAppParts + 1) {
			encoded = appendCounts(appendString(appendString(encoded, name()), name()), r.int(), r.int())
		}
		row.composition = string(encoded)
	}
}
