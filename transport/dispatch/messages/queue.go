package messages

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/channel/serial"
	"innkeeper/transport/dispatch/internal/health"
)

const (
	batchChannelsMax   = 50      // that one job reads
	waitingChannelsMax = 200_000 // per rule, which is far more than a healthy target ever has
)

// limits bound what one rule does simultaneously.
type limits struct {
	lanes    int // jobs in flight, each with one request at a time
	batch    int // events in a request
	channels int // that wait
	timeout  time.Duration
	linger   time.Duration // least time between two jobs, unless the second is full
	debounce time.Duration // least time between two deliveries of a channel; set only for occupancy, which has no position
	takeover time.Duration // see health.TakeoverDelay
}

// position is where a rule continues to deliver a channel.
type position struct {
	part     uint32
	epoch    uint64
	cursor   string // all publishes up to it are delivered; "" if that is unknown
	lastItem string // the ID of the last delivered item of the next publish; "" if there is none
	origin   origin // used without a cursor
	split    string // the serial of a publish that is too large for one item
	omitGap  bool   // the next attempt leaves out its leading gap item; see job.abandonsGap
}

// phase says where a channel is in the queue.
type phase uint8

const (
	idle     phase = iota // only its position is kept
	ready                 // it is in queue.ready, or in queue.retries if it is a suspect
	delayed               // it is in queue.delays
	inFlight              // a job has it
)

// entry is a channel in a queue.
type entry struct {
	position
	latest    serial.Stamp // the channel's latest publish
	phase     phase
	pending   bool      // it has changed since a job last took it
	ended     bool      // its ownership term ended while it was in flight
	notBefore time.Time // while it is delayed
	oversized oversized
	since     time.Time // when its oldest undelivered change became due; zero if there is none
	dueIndex  int       // in queue.due, if it is there
	failures  int       // consecutive requests
	changedAt time.Time // when pending was set
}

// delay is a channel that waits until a time.
type delay struct {
	channel string
	until   time.Time
}

// Each cause of a delay has its own list, so that new elements are nearly always appended.
const (
	forDebounce = iota
	forTakeover
	forRejection
	delayCauses
)

// task is the part of a job that concerns one channel. The job advances its position, and fills in the results.
type task struct {
	position
	channel  string
	replace  string       // the ID of an oversized item, which is replaced by a gap
	failures int          // consecutive, before this task
	skip     bool         // an operator has skipped its events
	skipTo   serial.Stamp // the last publish among them
	latest   serial.Stamp // the channel's latest publish
	expired  bool         // a leftover is discarded if the target rejects it again
	outlier  bool         // it is parked, and the target has accepted another request since its last failure

	stored string       // the cursor that the queue knows
	end    string       // the cursor after all that was read
	more   bool         // the history continues after end
	counts frame.Counts // that were read, for an occupancy rule

	complete           bool // all that was read is delivered
	accepted, rejected bool // a request with some of its items was
	size               sizeVerdict
	omitNextGap        bool
	discarded          bool      // it is complete, although the target has not accepted its last item
	reached            time.Time // when its last accepted item was published, by the local clock
	backlog            backlog   // what the target has not accepted
}

// batch is the work and the result of one job.
type batch struct {
	tasks         []*task
	events, bytes int // limits of a request

	accepted []health.Request
	failed   health.Request // the last one, if the job has failed
}

// queue is the undelivered work of one rule: which channels have changed, how far each was delivered, which are in flight, and when to
// retry. A channel is in one job at a time, which keeps its events in order. The queue is pure. The driver passes in the time and the
// results, and runs the batches that it returns.
type queue struct {
	limits    limits
	throttled bool // at most one job may be in flight
	target    health.Target

	entries  map[string]*entry
	ready    []string             // oldest first; it may name channels that have left that phase
	retries  []string             // likewise; see rejections.go
	delays   [delayCauses][]delay // by time; likewise
	inFlight int                  // jobs
	linger   time.Time            // no job before
	hurry    bool                 // a job has left part of its work, which does not linger again
	dropped  int                  // channels that exceeded the limit and have not been counted yet
	lost     bool                 // counts were dropped, and the count store has not recorded that yet

	// See progress.go.
	due          dueHeap // channels that count toward the lag
	waiting      int     // channels with undelivered changes
	parkedEvents int

	// See rejections.go.
	backoff  health.Backoff // while it has failures, one channel is sent at a time
	suspects map[string]*suspect
	parked   int      // suspects that are confirmed
	recent   []string // the channels that changed last while there were suspects, oldest first
	retried  bool     // the last job was from retries
}

func newQueue(l limits) *queue {
	return &queue{limits: l, target: health.NewTarget(l.batch, l.timeout, health.MaxMessagePause), entries: map[string]*entry{}, suspects: map[string]*suspect{}}
}

// reconfigure applies the limits of a changed rule, which may have another target.
func (q *queue) reconfigure(l limits) {
	q.limits, q.target = l, health.NewTarget(l.batch, l.timeout, health.MaxMessagePause)
	q.resetBackoff()
}

// add records a change. If too many channels wait, it drops and returns the oldest ones, whose events would also expire first.
func (q *queue) add(now time.Time, c *host.Change) (dropped []string) {
	e := q.entries[c.Name]
	switch {
	case e == nil:
		e = &entry{position: firstPosition(c)}
		q.entries[c.Name] = e
	case c.Epoch < e.epoch:
		return nil
	case e.epoch == c.Epoch && c.Began == "" && q.upToDate(c.Name):
		// The target has all earlier messages. With an older cursor, those that expired would look like a gap. On disk they did not expire.
		e.cursor = max(e.cursor, c.Prev)
	}
	if !e.pending {
		e.changedAt = now
		q.setSince(c.Name, e, health.Sooner(e.since, now))
	}
	e.part, e.epoch, e.cursor, e.pending, e.ended = c.Part, c.Epoch, max(e.cursor, c.Delivered), true, false
	e.latest = serial.Max(e.latest, c.Latest)
	if c.MayBeInFlight && q.limits.takeover > 0 && e.phase != inFlight {
		q.delay(forTakeover, c.Name, now.Add(q.limits.takeover))
	} else if e.phase == idle {
		q.release(c.Name, e)
	}
	q.noteActivity(now, c.Name)
	for len(q.ready)+len(q.retries) > q.limits.channels {
		list := &q.retries
		if len(q.retries) == 0 {
			list = &q.ready
		}
		if name := (*list)[0]; q.isReady(name) {
			q.drop(name)
			dropped = append(dropped, name)
		}
		*list = (*list)[1:]
	}
	return dropped
}

// release queues a channel that has changed. Another one becomes idle, or is removed if it has no position to remember.
func (q *queue) release(name string, e *entry) {
	e.phase = idle
	q.updateDue(name, e)
	if e.pending {
		list := q.listOf(name)
		e.phase, *list = ready, append(*list, name)
	} else if q.limits.debounce > 0 {
		q.remove(name)
	}
}

func (q *queue) delay(cause int, name string, until time.Time) {
	e, list := q.entries[name], q.delays[cause]
	e.phase, e.notBefore = delayed, until
	q.updateDue(name, e)
	q.delays[cause] = slices.Insert(list, sort.Search(len(list), func(i int) bool { return list[i].until.After(until) }), delay{name, until})
}

func (q *queue) remove(name string) {
	if e := q.entries[name]; e != nil {
		q.setSince(name, e, time.Time{})
	}
	delete(q.entries, name)
	q.clearSuspect(name)
}

// drop removes a channel with undelivered events.
func (q *queue) drop(name string) {
	q.remove(name)
	q.dropped++
	q.lost = q.limits.debounce > 0
}

func (q *queue) isReady(name string) bool {
	e := q.entries[name]
	return e != nil && e.phase == ready
}

// upToDate reports whether a channel has nothing to deliver.
func (q *queue) upToDate(name string) bool {
	e := q.entries[name]
	return e == nil || !e.pending && e.phase != inFlight
}

// owns reports whether a channel in flight still belongs to this node.
func (q *queue) owns(name string) bool {
	e := q.entries[name]
	return e != nil && !e.ended
}

// advance records the progress of a channel in flight.
func (q *queue) advance(name, cursor string) {
	if e := q.entries[name]; e != nil {
		e.cursor = max(e.cursor, cursor)
	}
}

// endTerm removes the channels of a partition that this node no longer owns, and reports whether there were any.
func (q *queue) endTerm(part uint32, epoch uint64) (found bool) {
	for name, e := range q.entries {
		if e.part != part || e.epoch > epoch {
			continue
		}
		e.ended, found = true, true
		if e.phase != inFlight {
			q.remove(name)
		}
	}
	return found
}

// nextStart returns when the next job may begin. ok is false if there is none, or if it has to wait for one in flight.
func (q *queue) nextStart() (at time.Time, ok bool) {
	alone := q.throttled || q.backoff.Failures > 0 || q.target.Pause.Open
	if len(q.ready)+len(q.retries) == 0 || q.inFlight >= q.limits.lanes || alone && q.inFlight > 0 {
		return time.Time{}, false
	}
	switch {
	case q.backoff.Failures > 0:
		at = q.probeTime()
	case len(q.retries) == 0 && q.lingers():
		at = q.linger
	}
	return q.target.Pause.Earliest(at, q.inFlight), true
}

func (q *queue) batchChannels() int { return min(batchChannelsMax, q.target.Events.Current) }

// lingers reports whether the ready channels wait for more.
func (q *queue) lingers() bool { return !q.hurry && len(q.ready) < q.batchChannels() }

// next returns a batch that is due, or nil. It is in flight until done is called.
func (q *queue) next(now time.Time) *batch {
	for cause, list := range q.delays {
		for ; len(list) > 0 && !now.Before(list[0].until); list = list[1:] {
			if e := q.entries[list[0].channel]; e != nil && e.phase == delayed && !now.Before(e.notBefore) {
				if cause == forDebounce && e.pending {
					q.setSince(list[0].channel, e, now)
				}
				q.release(list[0].channel, e)
			}
		}
		q.delays[cause] = list
	}
	for at, ok := q.nextStart(); ok && !now.Before(at); at, ok = q.nextStart() {
		if tasks := q.nextTasks(now); tasks != nil {
			q.inFlight++
			return &batch{tasks: tasks, events: q.target.Events.Current, bytes: q.target.Bytes.Current}
		}
	}
	return nil
}

// nextTasks takes a probe, a suspect or a batch of other channels. The last two alternate, so that neither waits for all of the other kind.
// It returns nil if it has only emptied a list.
func (q *queue) nextTasks(now time.Time) []*task {
	if q.backoff.Failures > 0 {
		return q.take(now, q.chooseProbe(), 1)
	}
	due := len(q.ready) > 0 && (!q.lingers() || !now.Before(q.linger))
	q.retried = len(q.retries) > 0 && (!due || !q.retried)
	if q.retried {
		return q.take(now, &q.retries, 1)
	}
	tasks := q.take(now, &q.ready, q.batchChannels())
	q.linger, q.hurry = now.Add(q.limits.linger), q.hurry && len(q.ready) > 0
	return tasks
}

// take puts up to size channels from the front of a list in flight.
func (q *queue) take(now time.Time, list *[]string, size int) (tasks []*task) {
	for ; len(*list) > 0 && len(tasks) < size; *list = (*list)[1:] {
		name := (*list)[0]
		if !q.isReady(name) || q.listOf(name) != list {
			continue
		}
		e := q.entries[name]
		e.phase, e.pending = inFlight, false
		t := &task{position: e.position, channel: name, replace: e.oversized.toReplace(now), stored: e.cursor, latest: e.latest}
		if s := q.suspects[name]; s != nil {
			t.failures, t.skip, t.skipTo, t.expired = s.Failures, s.skip, s.skipTo, s.expired(now, name)
			t.outlier = s.parked && q.target.AcceptsOthers(&s.Suspect)
		}
		tasks = append(tasks, t)
	}
	if len(*list) == 0 {
		*list = nil
	}
	return tasks
}

// done records the result of a batch. If one channel is known to have caused err, it returns its name, and whether that is news.
func (q *queue) done(now time.Time, b *batch, err error, jitter float64) (blamed string, first bool) {
	q.inFlight--
	for _, r := range b.accepted {
		q.target.Accepted(now, r)
		q.backoff = health.Backoff{}
	}
	for _, t := range b.tasks {
		if t.complete || t.accepted {
			q.clearSuspect(t.channel)
			q.entries[t.channel].failures = 0
		}
	}
	tasks := b.tasks
	if err != nil {
		blamed, first = q.failed(now, b, err, jitter)
		tasks = slices.Concat(tasks[1:], tasks[:1]) // a channel that always fails must not stay first
	}
	for _, t := range tasks {
		e := q.entries[t.channel]
		if e.ended {
			q.remove(t.channel)
			continue
		}
		if t.accepted && t.replace == "" || t.complete && !t.more {
			e.oversized = oversized{} // the target accepted the item after all, or everything after its gap
		}
		e.oversized.rejected(now, t.size)
		e.cursor, e.lastItem, e.split, e.omitGap = max(e.cursor, t.cursor), t.lastItem, cmp.Or(t.size.split, e.split), t.omitNextGap
		q.setSince(t.channel, e, e.sinceAfter(t))
		e.pending = e.pending || !t.complete || t.more
		q.hurry = q.hurry || (!t.complete || t.more) && q.suspects[t.channel] == nil
		q.lost = q.lost || t.discarded && q.limits.debounce > 0 && t.channel != allChannels
		switch {
		case t.rejected && len(q.suspects) > q.limits.channels:
			q.drop(t.channel)
		case e.phase == delayed: // by failed
		case q.limits.debounce > 0 && t.complete:
			q.delay(forDebounce, t.channel, now.Add(q.limits.debounce))
		default:
			q.release(t.channel, e)
		}
		if s := q.suspects[t.channel]; s != nil && s.skip && !t.skip { // it was skipped during the request
			q.expedite(now, t.channel)
		}
	}
	return blamed, first
}

// deadline returns when next may have work without another call, or zero.
func (q *queue) deadline() time.Time {
	at, _ := q.nextStart()
	for _, list := range q.delays {
		if len(list) > 0 {
			at = health.Sooner(at, list[0].until)
		}
	}
	return at
}
