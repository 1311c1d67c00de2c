package dispatchtest

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"innkeeper/transport/dispatch"
)

// All times in this file and in model.go are in seconds since the start of a draw.

const (
	trafficLasts = 90
	// eventBytes is the size of an event without a payload.
	eventBytes = 600
)

// draw is one generated receiver with its traffic. A zero field stands for an absent feature.
type draw struct {
	seed    uint64
	classes []string // its complications

	workers         int
	fixed, perEvent float64
	parallel        bool // the events of a request run simultaneously

	tail   float64 // the share of requests that stall
	uneven bool    // events differ in cost
	// Times are divided by quicker before changeAt or, with speedsUp, after it.
	changeAt, quicker float64
	speedsUp          bool

	gateway       float64
	gatewayStatus int
	// Requests that arrive during the stall need at least stallFor, and the backend finishes them.
	stallFrom, stallTo, stallFor float64
	outageFrom, outageTo         float64
	outageStatus                 int

	// A platform stops a handler that has run for killAfter. With rollsBack, none of the request's events is applied.
	killAfter  float64
	killStatus int
	rollsBack  bool

	errorRate   float64 // the share of requests that fail at random
	errorStatus int
	errorTakes  float64 // such a request occupies no worker, and nothing of it is applied

	limit, depth float64
	limitStatus  int
	retryAfter   bool
	body         int // the most bytes in a request
	bodyStatus   int
	payload      float64 // the median size of messages, which then differ
	bad          int
	badStatus    int

	lanes, batch int // of the rule
	timeout      float64
	// The sender changes at restartAt: by a handover if that is planned, and otherwise by a crash.
	restartAt float64
	planned   bool

	rooms  int // 0 gives each visit a new channel
	rate   float64
	bursts []int
	events []drawnEvent // by time
}

type drawnEvent struct {
	at, cost float64
	channel  string
	payload  int
	bad      bool
}

// plain is the class of draws without a complication.
const plain = "plain"

// freezes is an outage status: the requests wait, and are served when the outage ends.
const freezes = -3

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func uniform(r *rand.Rand, from, to float64) float64 { return from + r.Float64()*(to-from) }

func logUniform(r *rand.Rand, from, to float64) float64 { return from * math.Pow(to/from, r.Float64()) }

// newDraw generates a receiver. Only messages have payloads, so the draws for the two sources differ in nothing else.
func newDraw(seed uint64, source string) *draw {
	r := rand.New(rand.NewPCG(seed, 114))
	d := &draw{seed: seed, workers: pick(r, 1, 2, 4, 8, 16, 0, 0), fixed: logUniform(r, 0.002, 3), rooms: pick(r, 10, 1000, 0, 0)}
	d.lanes, d.batch = dispatch.DefaultLanes, dispatch.DefaultBatch
	if r.Float64() < 0.7 {
		d.perEvent, d.parallel = logUniform(r, 0.001, 0.3), r.Float64() < 0.25
	}
	if r.Float64() < 0.25 {
		d.gateway, d.gatewayStatus = pick(r, 30.0, 60), pick(r, 504, 504, 503)
	}
	kinds := []string{"tail", "uneven", "change", "outage", "gateway", "limit", "body", "bad", "shard", "slow", "kill", "random", "sizes", "settings", "restart"}
	r.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	if r.Float64() < 0.08 && kinds[1] != "kill" { // this kind has three classes
		kinds[0] = "kill"
	}
	if rand.New(rand.NewPCG(seed, 115)).Float64() < 0.05 { // another generator, so that the other seeds keep their receivers
		kinds[0] = "late-errors"
	}
	for _, kind := range kinds[:pick(r, 0, 0, 0, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 2, 2, 2)] {
		d.classes = append(d.classes, d.complicate(r, kind))
	}
	if d.killAfter > 0 { // a request with one event must fit
		d.fixed, d.perEvent = min(d.fixed, d.killAfter/3), min(d.perEvent, d.killAfter/10)
	}
	d.addTraffic(r)
	if source == dispatch.SourceChannelState {
		for i := range d.events {
			d.events[i].payload = 0
		}
	}
	return d
}

// complicate adds one feature, and returns the name of its class.
func (d *draw) complicate(r *rand.Rand, kind string) string {
	from := uniform(r, 10, 30)
	switch kind {
	case "tail":
		d.tail = logUniform(r, 0.005, 0.05)
	case "uneven":
		d.uneven, d.perEvent = true, logUniform(r, 0.01, 0.3)
	case "change":
		d.changeAt, d.quicker, d.speedsUp = from, logUniform(r, 3, 300), r.Float64() < 0.3
		d.fixed = logUniform(r, 0.1, 3)
		if d.speedsUp {
			return "speed-up"
		}
		return "slowdown"
	case "outage":
		d.outageFrom, d.outageTo, d.outageStatus = from, from+logUniform(r, 5, 60), pick(r, refused, 500, 502, hangs, freezes)
		if d.outageStatus == hangs || d.outageStatus == freezes {
			return "outage-hang"
		}
		return "outage-error"
	case "gateway":
		d.gateway, d.gatewayStatus = logUniform(r, 5, 60), pick(r, 504, 504, 503)
		if r.Float64() < 0.5 {
			d.outageFrom, d.outageTo, d.outageStatus = from, from+logUniform(r, 5, 60), hangs
			return "gateway-unseen"
		}
		d.stallFrom, d.stallTo, d.stallFor = from, from+uniform(r, 1, 10), min(d.gateway*logUniform(r, 1.1, 6), 90)
		return "gateway-finishes"
	case "limit":
		d.limit, d.limitStatus = logUniform(r, 2, 100), pick(r, 429, 429, 503)
		d.depth, d.retryAfter = pick(r, 1, d.limit, d.limit), d.limitStatus == 429 && r.Float64() < 0.5
	case "body":
		d.body, d.bodyStatus = eventBytes*int(logUniform(r, 5, 80)), pick(r, 413, 413, 400, 403, 500, 502)
	case "sizes":
		d.payload, d.body, d.bodyStatus = logUniform(r, 100, 2000), pick(r, 32<<10, 100<<10), pick(r, 413, 413, 400, 500)
	case "slow": // every request exceeds the default timeout
		d.fixed = uniform(r, 3, 10)
	case "kill":
		d.killAfter, d.killStatus, d.rollsBack = pick(r, 3.0, 10, 30), pick(r, 500, 502, 503, 504), r.Float64() < 0.5
		d.perEvent, d.parallel = logUniform(r, d.killAfter/200, 0.3), false // a full batch usually exceeds the limit
		return fmt.Sprintf("kill-%.0fs", d.killAfter)
	case "random":
		d.errorRate, d.errorStatus = logUniform(r, 0.01, 0.33), pick(r, 500, 502, 503)
	case "late-errors":
		d.errorRate, d.errorStatus, d.errorTakes = logUniform(r, 0.03, 0.3), pick(r, 500, 502, 503, 504), uniform(r, 3.1, 9)
	case "settings":
		d.lanes, d.batch, d.timeout = pick(r, 1, 2, 8, 32, 128), pick(r, 1, 10, 100, 1000), pick(r, 1.0, 3, 10)
	case "restart":
		d.restartAt, d.planned = uniform(r, 10, 70), r.Float64() < 0.5
	case "bad":
		d.bad, d.badStatus = int(logUniform(r, 1, 31)), pick(r, 404, 500, 503, hangs)
		if d.badStatus == hangs {
			d.bad = 1 + d.bad%5
			return "bad-hang"
		}
		return "bad-rejected"
	case "shard": // hundreds of channels fail
		d.bad, d.badStatus = int(logUniform(r, 100, 900)), pick(r, 500, 503)
	}
	return kind
}

// capacity returns the events per second that the receiver sustains at its slowest, with at most 8 lanes and requests of about 5 s.
func (d *draw) capacity() (best float64) {
	lanes := float64(min(cmp.Or(d.workers, 8), 8, d.lanes))
	longest := min(max(5, 1.5*d.fixed), 0.7*cmp.Or(d.gateway, 60), 0.7*cmp.Or(d.killAfter, 60))
	largest := min(d.batch, dispatch.DefaultBatch)
	if d.body > 0 {
		largest = min(largest, max(d.body/(eventBytes+int(2*d.payload)), 1))
	}
	for n := 1; n <= largest; n++ {
		takes := d.fixed + d.perEvent*float64(n)
		if d.parallel {
			takes = d.fixed + d.perEvent
			if d.uneven {
				takes += d.perEvent * math.Log(float64(n))
			}
		}
		if n > 1 && takes > longest {
			break
		}
		requests := min(lanes/(takes+d.tail*4+d.errorRate*d.errorTakes), cmp.Or(d.limit, math.Inf(1)))
		if d.retryAfter { // each refusal costs a second
			requests = min(requests, d.depth)
		}
		best = max(best, requests*float64(n)*(1-d.errorRate))
	}
	return best
}

func (d *draw) addTraffic(r *rand.Rand) {
	add := func(at float64, channel string) {
		cost := d.perEvent
		if d.uneven {
			cost *= math.Exp(1.2*r.NormFloat64() - 0.72) // the mean remains
		}
		payload := min(int(d.payload*math.Exp(1.2*r.NormFloat64())), d.body/2)
		d.events = append(d.events, drawnEvent{at: at, cost: cost, channel: channel, payload: payload, bad: isBad(channel)})
	}
	pair := func(at float64) { // a visit is two events
		channel := fmt.Sprint("room", len(d.events))
		if d.rooms > 0 {
			channel = fmt.Sprint("room", r.IntN(d.rooms))
		}
		add(at, channel)
		add(at+uniform(r, 1, 20), channel)
	}
	capacity := d.capacity()
	d.rate = min(logUniform(r, 0.3, 30), capacity*uniform(r, 0.2, 0.6))
	for at := 0.0; at < trafficLasts-10; at += r.ExpFloat64() * 2 / d.rate {
		pair(at)
	}
	for range pick(r, 0, 1, 1, 2) {
		size, at := int(min(logUniform(r, 20, 2000), max(20, 20*(capacity-d.rate)))), uniform(r, 0, 70)
		d.bursts = append(d.bursts, size)
		spread := pick(r, 0.001, 1)
		for range size / 2 {
			pair(at + spread*r.Float64())
		}
	}
	from, spread, active := uniform(r, 10, 30), pick(r, 0.001, 30), r.Float64() < 0.5 && d.bad < 100
	for i := range d.bad {
		for at := from + spread*r.Float64(); at < trafficLasts; at += r.ExpFloat64() * 5 {
			add(at, fmt.Sprint("bad", i))
			if !active {
				break
			}
		}
	}
	slices.SortStableFunc(d.events, func(a, b drawnEvent) int { return cmp.Compare(a.at, b.at) })
}

// class returns the name under which the results of a draw are summarized.
func (d *draw) class() string {
	switch len(d.classes) {
	case 0:
		return plain
	case 1:
		return d.classes[0]
	}
	return "two-complications"
}

func (d *draw) String() string {
	text := fmt.Sprintf("%v workers=%d request=%.3fs event=%.3fs parallel=%t rooms=%d rate=%.1f bursts=%v",
		d.classes, d.workers, d.fixed, d.perEvent, d.parallel, d.rooms, d.rate, d.bursts)
	add := func(present bool, format string, args ...any) {
		if present {
			text += " " + fmt.Sprintf(format, args...)
		}
	}
	add(d.tail > 0, "tail=%.3f", d.tail)
	add(d.quicker > 0, "change=%.0fx", d.quicker)
	add(d.gateway > 0, "gateway=%.0fs/%d", d.gateway, d.gatewayStatus)
	add(d.stallFor > 0, "stall=%.0fs", d.stallFor)
	add(d.outageTo > 0, "outage=%.0f-%.0f/%d", d.outageFrom, d.outageTo, d.outageStatus)
	add(d.limit > 0, "limit=%.0f/%.0f/%d/%t", d.limit, d.depth, d.limitStatus, d.retryAfter)
	add(d.body > 0, "body=%d/%d", d.body, d.bodyStatus)
	add(d.bad > 0, "bad=%d/%d", d.bad, d.badStatus)
	add(d.killAfter > 0, "kill=%.0fs/%d/%t", d.killAfter, d.killStatus, d.rollsBack)
	add(d.errorRate > 0, "errors=%.2f/%d", d.errorRate, d.errorStatus)
	add(d.errorTakes > 0, "after=%.1fs", d.errorTakes)
	add(d.timeout > 0, "lanes=%d batch=%d timeout=%.0fs", d.lanes, d.batch, d.timeout)
	add(d.restartAt > 0, "restart=%.0f/%t", d.restartAt, d.planned)
	return text
}
