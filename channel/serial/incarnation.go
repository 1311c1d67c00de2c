package serial

import (
	"strconv"
	"strings"
)

// incarnationMark separates a series from its label. A boot ID has only digits and the letters a to v.
const incarnationMark = 'x'

// Labeled returns a series that records which incarnation of an app a publish belongs to. The label is part of every serial, so it is
// replicated, stored and backed up with the publish. Incarnation 0 has no label.
func Labeled(series string, incarnation int) string {
	if incarnation == 0 {
		return series
	}
	return series + string(incarnationMark) + strconv.Itoa(incarnation)
}

// Incarnation returns the label of a series or of a publish's serial, or 0 if it has none.
func Incarnation(text string) int {
	const maxDigits = 9
	i := strings.LastIndexByte(text, incarnationMark)
	if i < 0 || len(text)-i-1 > maxDigits {
		return 0
	}
	return int(max(parseDigits(text[i+1:]), 0))
}
