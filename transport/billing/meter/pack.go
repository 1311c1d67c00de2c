package meter

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
)

// A pack is a row of TablePacks: an interval of many series. In memory a row of the log costs several times what it says here of
// one series, and an app in constant use has 12,000 minutes and hours.
//
// A pack has the number of packs that the interval began with, which of them it is, and then names and rows of series.

// packSeries is how many series a pack has at most, by and large: a question reads a pack of each interval.
const packSeries = 256

// packer makes packs of what ends at the same time.
type packer struct {
	ends map[packed][]string // names and rows in turn
	made uint64              // makes keys unique
}

type packed struct {
	unit  Unit
	start int64
}

// take keeps an interval for pack.
func (k *packer) take(i interval, row *Row) {
	if k.ends == nil {
		k.ends = map[packed][]string{}
	}
	k.ends[i.packed] = append(k.ends[i.packed], i.series, string(row.append(make([]byte, 0, 256))))
}

// pack makes rows of what has ended in this sample.
func (q *intervalWriter) pack() {
	k := &q.packer
	for at, list := range k.ends {
		n := 1
		for n*packSeries < len(list)/2 {
			n *= 2
		}
		packs := make([][]byte, n)
		finish := func(i int) {
			k.made++
			q.pending = append(q.pending, Put{
				Table: TablePacks, Key: packKey(at, q.term, k.made), Value: packs[i], ExpireMs: q.expiry(at.unit, at.start),
			})
			packs[i] = nil
		}
		for ; len(list) > 0; list = list[2:] {
			i := hashed(list[0], n)
			if packs[i] != nil && len(packs[i])+len(list[0])+len(list[1])+2*binary.MaxVarintLen64 > rowMax {
				finish(i)
			}
			if packs[i] == nil {
				packs[i] = binary.AppendUvarint(binary.AppendUvarint(nil, uint64(n)), uint64(i))
			}
			packs[i] = appendString(appendString(packs[i], list[0]), list[1])
		}
		for i := range packs {
			if packs[i] != nil {
				finish(i)
			}
		}
	}
	clear(k.ends)
}

// packKey sorts by unit, time and term.
func packKey(at packed, term, made uint64) string {
	return fmt.Sprintf("%c/%013d/%016x/%x", unitLetters[at.unit], at.start, term, made)
}

func parsePackKey(key string) (u Unit, p past, ok bool) {
	unit, rest, _ := strings.Cut(key, "/")
	startText, rest, _ := strings.Cut(rest, "/")
	term, serial, complete := strings.Cut(rest, "/")
	if !complete || len(unit) != 1 || strings.Contains(serial, "/") {
		return 0, p, false
	}
	letter := bytes.IndexByte(unitLetters[:], unit[0])
	start, err := strconv.ParseInt(startText, 10, 64)
	if err == nil {
		p.term, err = strconv.ParseUint(term, 16, 64)
	}
	p.start = start
	return Unit(letter), p, err == nil && letter >= 0
}

// packBucket returns the hash bucket of the series in a pack.
func packBucket(pack []byte) (buckets, bucket uint64) {
	r := newReader(pack)
	return r.Uvarint(), r.Uvarint()
}
