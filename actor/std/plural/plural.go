// Package plural writes counts with the right form of their noun.
package plural

import (
	"fmt"
	"strings"
)

// Count returns n with a regular English noun, which is given in the singular: "1 node", "2 nodes" or "0 publishes".
func Count[N ~int | ~int64 | ~uint32 | ~uint64](n N, noun string) string {
	switch {
	case n == 1:
		return "1 " + noun
	case strings.HasSuffix(noun, "sh"):
		return fmt.Sprintf("%d %ses", n, noun)
	default:
		return fmt.Sprintf("%d %ss", n, noun)
	}
}
