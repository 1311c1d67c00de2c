package proposal

import "innkeeper/raftstore/internal/fsm"

const (
	entryBytes = 64 << 10 // the size at which an entry is full
	maxEntries = 4        // in flight
)

// Request is an attempt as the leader receives it. Its records have passed fsm.CheckRecords. This package only carries Reply, and never uses it.
type Request struct {
	Records []byte
	Count   int // of the records
	Reply   chan<- Answer
}

// Answer is the outcome of each record of a request or an entry, in order. After an error, the records may or may not be applied.
type Answer struct {
	Records []fsm.RecordResult
	Err     error
}

// Entry is the requests that share one Raft entry.
type Entry []Request

// Command encodes the entry for the log.
func (e Entry) Command() []byte {
	records := make([][]byte, len(e))
	for i, r := range e {
		records[i] = r.Records
	}
	return fsm.EncodeRecords(records)
}

// Collector is the leader's side, and implements group commit. A request becomes an entry immediately if none is in flight. Otherwise it waits
// until those have finished, or until there are enough requests for a full entry. A quiet cluster thus has no added delay, and a busy one has
// full entries.
//
// The Collector neither retries nor detects copies, and entries may reach the log in any order. The zero value is ready for use.
type Collector struct {
	waiting  []Request
	bytes    int // of the waiting records
	inFlight int // entries
}

// Add queues a request, and returns the entries that the caller must now commit and pass to Finish.
func (c *Collector) Add(r Request) []Entry {
	c.waiting = append(c.waiting, r)
	c.bytes += len(r.Records)
	return c.takeEntries()
}

// Finish handles the outcome of an entry. It returns the answer to each of its requests, and the entries that the caller must commit next.
func (c *Collector) Finish(e Entry, outcome Answer) (answers []Answer, next []Entry) {
	c.inFlight--
	for _, r := range e {
		answer := Answer{Err: outcome.Err}
		if outcome.Err == nil {
			answer.Records, outcome.Records = outcome.Records[:r.Count], outcome.Records[r.Count:]
		}
		answers = append(answers, answer)
	}
	return answers, c.takeEntries()
}

// TakeWaiting removes and returns the requests that are not in an entry.
func (c *Collector) TakeWaiting() []Request {
	waiting := c.waiting
	c.waiting, c.bytes = nil, 0
	return waiting
}

func (c *Collector) takeEntries() (entries []Entry) {
	for len(c.waiting) > 0 && c.inFlight < maxEntries {
		if full := c.bytes >= entryBytes; c.inFlight > 0 && !full {
			break
		}
		entries = append(entries, c.takeEntry())
	}
	return entries
}

// takeEntry takes the oldest request, and as many further ones as fit.
func (c *Collector) takeEntry() Entry {
	n, size := 1, len(c.waiting[0].Records)
	for ; n < len(c.waiting) && size+len(c.waiting[n].Records) <= entryBytes; n++ {
		size += len(c.waiting[n].Records)
	}
	entry := Entry(c.waiting[:n:n])
	c.waiting = c.waiting[n:]
	c.bytes -= size
	c.inFlight++
	return entry
}
