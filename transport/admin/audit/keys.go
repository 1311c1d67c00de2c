package audit

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"innkeeper/cluster/tables"
)

// The key of a row is the prefix of its class and the entry's position. Releases up to 0.5 use the keys NODE/SLOT, which sort before
// these. They read every row of the table, so they also show the new ones.
const (
	classMark       = "~"
	importantPrefix = classMark + "i/"
	routinePrefix   = classMark + "r/"
)

// position orders entries from the newest to the oldest. It is also the cursor of a page.
func (e *Entry) position() string {
	const lastMs = 9_999_999_999_999
	return fmt.Sprintf("%013d.%s.%016x", lastMs-e.TimeMs, e.Node, math.MaxUint64-e.Number)
}

func (e *Entry) key() string {
	if e.Important {
		return importantPrefix + e.position()
	}
	return routinePrefix + e.position()
}

// ownEntries tracks the rows that this node has written, including those of its earlier runs.
type ownEntries struct {
	log         tables.Log
	node        string
	routineKept int

	mu      sync.Mutex
	current bool     // the table was read after a write, and so after this node had caught up
	last    uint64   // the highest number
	routine []string // keys, the oldest first
}

// nextNumber returns the number of a new entry.
func (o *ownEntries) nextNumber() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.last == 0 {
		o.read()
	}
	o.last++
	return o.last
}

// written records an entry that this node has applied, and returns the keys of routine entries that are now too many.
func (o *ownEntries) written(e *Entry) (surplus []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.current {
		o.read()
		o.current = true
	} else if !e.Important {
		o.routine = append(o.routine, e.key())
	}
	n := min(max(len(o.routine)-o.routineKept, 0), 2) // a backlog shrinks gradually, so that no request waits for it
	surplus, o.routine = o.routine[:n:n], o.routine[n:]
	return surplus
}

// read finds this node's rows in the table. o.mu is held.
func (o *ownEntries) read() {
	rows, _ := o.log.Rows(Table)
	o.routine = nil
	for _, row := range slices.Backward(rows) {
		var e Entry
		if _, inverse, ok := strings.Cut(row.Key, "."+o.node+"."); ok && strings.HasPrefix(row.Key, classMark) {
			if n, err := strconv.ParseUint(inverse, 16, 64); err == nil {
				o.last = max(o.last, math.MaxUint64-n)
			}
			if strings.HasPrefix(row.Key, routinePrefix) {
				o.routine = append(o.routine, row.Key)
			}
		} else if strings.HasPrefix(row.Key, o.node+"/") && json.Unmarshal(row.Value, &e) == nil {
			o.last = max(o.last, e.Number)
		}
	}
}
