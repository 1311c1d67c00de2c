package dispatchtest

import (
	"cmp"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"
)

// model is the receiver of a draw. It finishes every request that it has seen unless its platform kills the handler. It needs no clock,
// so that the reference can use it too.
type model struct {
	*draw
	random   *rand.Rand
	take     func(at time.Duration, want int) int
	freeAt   []float64
	first    []float64 // when each event was first applied, or 0
	last     []float64
	runs     int
	missing  int
	requests int
	states   bool // the events of a channel are its two states in turn, so an older event may have the right one
}

// reply is a response and its time. The backend works until finished.
type reply struct {
	status       int
	at, finished float64
	applied      int // leading events
}

func newModel(d *draw) *model {
	m := &model{
		draw: d, random: rand.New(rand.NewPCG(d.seed, 2)), take: tokenBucket(d.limit, d.depth), freeAt: make([]float64, d.workers),
		first: make([]float64, len(d.events)), last: make([]float64, len(d.events)),
	}
	for _, e := range d.events {
		if !e.bad {
			m.missing++
		}
	}
	return m
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// receive takes the indexes of a request's events.
func (m *model) receive(at float64, events []int) reply {
	m.requests++
	r := m.behindGateway(at, events)
	if m.gateway > 0 && r.at > at+m.gateway {
		r.status, r.at = m.gatewayStatus, at+m.gateway
	}
	return r
}

func (m *model) behindGateway(at float64, events []int) (r reply) {
	const refusalTakes = 0.002
	down := at >= m.outageFrom && at < m.outageTo
	switch {
	case m.limit > 0 && m.take(seconds(at), 1) == 0:
		return reply{status: m.limitStatus, at: at + refusalTakes}
	case down && m.outageStatus == hangs:
		return reply{status: hangs, at: math.Inf(1)}
	case down && m.outageStatus == http.StatusInternalServerError && len(events) == 0: // the handler ignores a gap, so it does not throw
	case down && m.outageStatus != freezes:
		return reply{status: m.outageStatus, at: at + refusalTakes}
	case m.body > 0 && m.bytes(events) > m.body:
		return reply{status: m.bodyStatus, at: at + refusalTakes}
	case m.errorRate > 0 && m.random.Float64() < m.errorRate:
		return reply{status: m.errorStatus, at: at + cmp.Or(m.errorTakes, refusalTakes)}
	}
	if i := slices.IndexFunc(events, func(i int) bool { return m.events[i].bad }); i >= 0 {
		events, r.status = events[:i], m.badStatus
	}
	worker := new(float64)
	if len(m.freeAt) > 0 {
		worker = &m.freeAt[slices.Index(m.freeAt, slices.Min(m.freeAt))]
	}
	now := max(at, *worker)
	if down && m.outageStatus == freezes {
		now = max(now, m.outageTo)
	}
	killAt := now + cmp.Or(m.killAfter, math.Inf(1))
	scale := math.Exp(0.15 * m.random.NormFloat64())
	if m.quicker > 0 && (now < m.changeAt) != m.speedsUp {
		scale /= m.quicker
	}
	now += scale * m.fixed
	if m.tail > 0 && m.random.Float64() < m.tail {
		now += min(math.Pow(1-m.random.Float64(), -1/1.1), 25) // Pareto, from 1 s
	}
	if at >= m.stallFrom && at < m.stallTo {
		now = max(now, at+m.stallFor)
	}
	if m.parallel {
		longest := 0.0
		for _, i := range events {
			longest = max(longest, m.events[i].cost)
		}
		now += scale * longest
	}
	var times []float64 // at which the events are applied
	for _, i := range events {
		if !m.parallel {
			now += scale * m.events[i].cost
		}
		if now <= killAt {
			times = append(times, now)
		}
	}
	if now > killAt {
		now, r.status = killAt, m.killStatus
		if m.rollsBack {
			times = nil
		}
	}
	for n, applied := range times {
		m.apply(events[n], applied)
	}
	r.applied = len(times)
	*worker, r.at, r.finished = now, now, now
	if r.status == hangs {
		r.at = math.Inf(1)
	}
	return r
}

func (m *model) apply(event int, at float64) {
	if m.first[event] == 0 {
		m.missing--
	}
	m.first[event], m.last[event] = min(cmp.Or(m.first[event], at), at), max(m.last[event], at)
	m.runs++
}

func (d *draw) bytes(events []int) (n int) {
	for _, i := range events {
		n += eventBytes + d.events[i].payload
	}
	return n
}

// score is the result of one draw. Delays end when the backend first applies an event, and do not include an outage.
type score struct {
	worst   float64 // delay
	events  int     // of working channels
	repeats int     // further runs of the handler for those events
	lost    int     // events that have expired, or have not arrived by giveUpAt
	missing int     // those of them that have not arrived when the run ends
	wrong   int     // channels that end with an older message, or in the opposite of their last state
}

// score counts events that have not been applied by the end as lost, and as late until then.
func (m *model) score(end float64) (s score) {
	newest, final := map[string]int{}, map[string]int{}
	place, count := make([]int, len(m.events)), map[string]int{} // in its channel
	for i, e := range m.events {
		if e.bad {
			continue
		}
		place[i] = count[e.channel]
		count[e.channel]++
		applied, since := m.first[i], e.at
		if applied == 0 || applied > end {
			applied = end
			s.lost++
		}
		if m.outageTo > 0 && applied >= m.outageFrom {
			since = max(since, min(m.outageTo, applied))
		}
		s.worst, newest[e.channel] = max(s.worst, applied-since), i
		s.events++
		if previous, ok := final[e.channel]; !ok || m.last[i] >= m.last[previous] {
			final[e.channel] = i
		}
	}
	for channel, i := range newest {
		behind := place[i] - place[final[channel]]
		if m.states {
			behind %= 2
		}
		if behind != 0 && m.first[i] != 0 {
			s.wrong++
		}
	}
	s.missing, s.repeats = m.missing, m.runs-(s.events-m.missing)
	return s
}

// reference returns the best result of senders with a fixed batch size and concurrency. They know what a scheduler cannot: which channels
// are bad, when an outage ends, how to pace a rate limit, the limit on bodies, and when and how far the backend has processed a request.
// They never restart.
func reference(d *draw) (best score) {
	best.worst = math.Inf(1)
	for _, batch := range []int{100, 30, 10, 3, 1} {
		for _, lanes := range []int{8, 2} {
			if s := sendFixed(d, min(batch, d.batch), min(lanes, d.lanes)); s.worst < best.worst {
				best = s
			}
		}
	}
	return best
}

func sendFixed(d *draw, batch, lanes int) score {
	unlimited := *d
	unlimited.limit = 0
	m, free, busyUntil := newModel(&unlimited), make([]float64, lanes), map[string]float64{}
	var waiting []int
	next, now, tokens, filledAt := 0, 0.0, d.depth, 0.0
	for m.missing > 0 && now < giveUpAt {
		lane := slices.Index(free, slices.Min(free))
		now = max(now, free[lane])
		if d.limit > 0 {
			tokens, filledAt = min(d.depth, tokens+(now-filledAt)*d.limit), now
			now += max(1-tokens, 0) / d.limit
		}
		if now >= d.outageFrom && now < d.outageTo {
			now = d.outageTo
		}
		wake := math.Inf(1)
		for ; next < len(d.events); next++ {
			if e := d.events[next]; e.at > now {
				wake = e.at
				break
			} else if !e.bad {
				waiting = append(waiting, next)
			}
		}
		var request, skipped []int
		for space := cmp.Or(d.body, math.MaxInt); len(waiting) > 0 && len(request) < batch; {
			size := d.bytes(waiting[:1])
			if size > space {
				break
			}
			if until := busyUntil[d.events[waiting[0]].channel]; until > now {
				skipped, wake = append(skipped, waiting[0]), min(wake, until)
			} else {
				request, space = append(request, waiting[0]), space-size
			}
			waiting = waiting[1:]
		}
		if len(skipped) > 0 {
			waiting = append(skipped, waiting...)
		}
		if len(request) == 0 {
			now = wake
			continue
		}
		tokens--
		r := m.receive(now, request)
		free[lane] = cmp.Or(r.finished, r.at)
		if r.applied < len(request) {
			waiting = slices.Concat(request[r.applied:], waiting)
		}
		for _, i := range request {
			busyUntil[d.events[i].channel] = free[lane]
		}
	}
	return m.score(giveUpAt)
}
