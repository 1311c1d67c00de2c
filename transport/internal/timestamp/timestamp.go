// Package timestamp reads the times in the queries of history and usage.
package timestamp

import (
	"strings"
	"time"
)

// MaxMs is the end of the year 9999.
const MaxMs = 253402300799999

// layouts also match fractions of a second.
var layouts = []string{
	"2006-01-02T15:04:05Z07:00", "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05",
	"2006-01-02T15:04Z07:00", "2006-01-02T15:04",
}

// Parse reads a date and time in ISO 8601 from a query, and returns Unix milliseconds. A time without a zone is UTC, and one
// before 1970 becomes 0.
func Parse(text string) (ms int64, ok bool) {
	const dateLength = len(time.DateOnly)
	if len(text) <= dateLength || !strings.ContainsRune("Tt ", rune(text[dateLength])) {
		return 0, false
	}
	// The plus sign of an offset arrives as a space if the client did not escape it.
	text = text[:dateLength] + "T" + strings.ToUpper(strings.ReplaceAll(text[dateLength+1:], " ", "+"))
	for _, layout := range layouts {
		if t, err := time.Parse(layout, text); err == nil {
			return min(max(t.UnixMilli(), 0), MaxMs), true
		}
	}
	return 0, false
}
