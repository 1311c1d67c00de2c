package meter

import (
	"fmt"
	"strconv"
)

// rowKey sorts by unit, series and time; of two terms the later comes last.
func rowKey(u Unit, name string, start int64, term uint64) string {
	return fmt.Sprintf("%c/%s/%013d/%016x", unitLetters[u], name, start, term)
}

// rowKeyTail is the length of what stands behind a series in a key.
const rowKeyTail = 1 + 13 + 1 + 16

func parseRowKey(key string) (group string, start int64, term uint64, ok bool) {
	if len(key) <= rowKeyTail+2 {
		return "", 0, 0, false
	}
	group, tail := key[:len(key)-rowKeyTail], key[len(key)-rowKeyTail:]
	start, err := strconv.ParseInt(tail[1:14], 10, 64)
	if err == nil {
		term, err = strconv.ParseUint(tail[15:], 16, 64)
	}
	return group, start, term, err == nil
}

func rowGroup(u Unit, name string) string { return string(unitLetters[u]) + "/" + name }

// TermOf is the term of the leader that wrote a row of one of this package's tables, 0 if no leader did. A new log that is given
// these rows has to continue with later terms: otherwise they have the last word on what its leaders measure.
func TermOf(table, key string) (term uint64) {
	switch table {
	case TableState:
		p, _ := parsePart(key)
		term = p.term
	case TableRows:
		_, _, term, _ = parseRowKey(key)
	case TablePacks:
		_, p, _ := parsePackKey(key)
		term = p.term
	case TableBlocks:
		b, _ := parseBlockKey(key)
		term = b.term
	}
	if term == fixtureTerm {
		return 0
	}
	return term
}
