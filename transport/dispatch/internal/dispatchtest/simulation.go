package dispatchtest

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
)

var (
	receiverSeed = flag.Uint64("receivers.seed", 1, "the seed of the simulated receivers and apps")
	allReceivers = flag.Bool("receivers.all", false, "simulate every receiver with every app")
)

const (
	// troubleAt is when bursts and outages begin.
	troubleAt = 10 * time.Second
	// storableEvents is how many events the active bad channels of a state rule have. The rule stops by design when its parked set is full.
	storableEvents = 9000
)

// app is the steady traffic of working channels.
type app struct {
	name     string
	quiet    bool // one event every 3 s
	channels int  // 0 gives every event a new channel
}

var apps = []app{{name: "quiet", quiet: true}, {name: "10 channels", channels: 10}, {name: "1000 channels", channels: 1000}, {name: "new channels"}}

// RunReceivers delivers the events of each app to each receiver of the table in fake time, and checks the row's targets. Every event of a
// working channel must be accepted once, and the backend must apply it in order. With -v, it prints the measurements.
func RunReceivers(t *testing.T, source string, start StartSender) {
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the heap is small, so collections would take half of the time
	for _, row := range receivers() {
		for _, a := range row.apps(source) {
			t.Run(row.name+"/"+a.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newSimulation(t, row, a, source)
					kind := &target.Kind{Open: s.open, RunsCode: true}
					jitter := rand.New(rand.NewPCG(*receiverSeed, 3))
					rule := dispatch.Rule{ID: "r", App: "demo", Source: source, URL: "simulated://", Kind: kind}
					s.run(start(t, rule, jitter.Float64))
					s.check()
				})
			})
		}
	}
}

// apps returns the apps that a receiver meets. Without -receivers.all, those are the quiet app and one busy app, which its name selects.
// The longest simulations are then left out.
func (r *receiver) apps(source string) []app {
	quiet, busy := apps[0], apps[1+crc32.ChecksumIEEE([]byte(r.name))%3]
	switch {
	case r.app != nil:
		return []app{*r.app}
	case *allReceivers && r.outage >= time.Hour && source != dispatch.SourceChannelState:
		return apps[:3] // a known limit: a message rule drops channels when over 200,000 wait
	case *allReceivers:
		return apps
	case r.outage >= time.Hour:
		return []app{quiet}
	case r.hot > 0: // the quiet app runs ten times as long
		return []app{busy}
	}
	return []app{quiet, busy}
}

// arrival is an event of the app.
type arrival struct {
	at      time.Duration
	channel string
	id      string
	repeats int
}

// application is one run of the backend's handler.
type application struct {
	at      time.Duration
	request int // in the order of their arrival
	event   *arrival
}

func isBad(channel string) bool { return strings.HasPrefix(channel, "bad") }

// simulation is one app with one receiver. It is the target of the rule.
type simulation struct {
	t        *testing.T
	row      receiver
	began    time.Time
	end      time.Duration // of the traffic
	arrivals []arrival     // by time

	mu       sync.Mutex
	timeout  time.Duration // after which the rule abandons a request
	received int
	latest   map[string]string // the ID that each channel has delivered last
	byID     map[string]*arrival
	applied  []application // including those that are still to come
	respond  func(call) response
	random   *rand.Rand
	errors   map[response]error
	waiting  map[string][]*arrival // the undelivered events of each working channel
	missing  int                   // their number
	badSince map[string]time.Duration
	delay    time.Duration
	requests int
	repeats  int
}

func newSimulation(t *testing.T, row receiver, a app, source string) *simulation {
	s := &simulation{
		t: t, row: row, began: time.Now(), end: row.outage + time.Minute, respond: row.backend(),
		random: rand.New(rand.NewPCG(*receiverSeed, 2)), errors: map[response]error{}, waiting: map[string][]*arrival{},
		badSince: map[string]time.Duration{}, latest: map[string]string{}, byID: map[string]*arrival{},
	}
	rate := cmp.Or(row.rate, 100)
	if a.quiet {
		rate, s.end = 1.0/3, row.outage+10*time.Minute
	}
	activeUntil := s.end
	if source == dispatch.SourceChannelState && row.hot > 0 {
		activeUntil = min(s.end, storableEvents*time.Second/time.Duration(row.hot))
	}
	s.generate(rate, a.channels, activeUntil)
	return s
}

// generate creates the arrivals. No two are simultaneous, so the order in which an engine sees them does not depend on goroutine scheduling.
func (s *simulation) generate(rate float64, channels int, activeUntil time.Duration) {
	random := rand.New(rand.NewPCG(*receiverSeed, 1))
	add := func(at time.Duration, prefix string, channels int) {
		number := len(s.arrivals)
		if channels > 0 {
			number = random.IntN(channels)
		}
		s.arrivals = append(s.arrivals, arrival{at: at, channel: fmt.Sprint(prefix, number)})
	}
	poisson := func(perSecond float64, prefix string, channels int, until time.Duration) {
		for at := time.Duration(0); perSecond > 0; {
			at += time.Duration(random.ExpFloat64() / perSecond * float64(time.Second))
			if at >= until {
				return
			}
			add(at, prefix, channels)
		}
	}
	poisson(rate, "room", channels, s.end)
	poisson(s.row.trickle, "bad", 0, s.end)
	poisson(float64(s.row.hot), "bad-active", s.row.hot, activeUntil)
	for i := range s.row.surge {
		add(troubleAt+time.Duration(i), "room", channels)
	}
	for i := range s.row.visits {
		for _, at := range []time.Duration{troubleAt, troubleAt + s.row.outage + 5*time.Second} {
			s.arrivals = append(s.arrivals, arrival{at: at + time.Duration(i), channel: fmt.Sprint("visited", i)})
		}
	}
	for i := range s.row.burst {
		add(troubleAt+time.Duration(2*i), "bad", 0)
		if i == (s.row.burst-1)/2 {
			add(troubleAt+time.Duration(2*i+1), "hidden", 0)
		}
	}
	slices.SortStableFunc(s.arrivals, func(a, b arrival) int { return cmp.Compare(a.at, b.at) })
}

// run emits the events, and waits until those of working channels have arrived or have clearly missed the target.
func (s *simulation) run(sender Sender) {
	for i := range s.arrivals {
		e := &s.arrivals[i]
		time.Sleep(e.at - time.Since(s.began))
		s.mu.Lock()
		e.id = sender.Emit(e.channel, 0)
		if isBad(e.channel) {
			s.badSince[e.channel] = cmp.Or(s.badSince[e.channel], e.at)
		} else {
			s.waiting[e.channel], s.byID[e.id] = append(s.waiting[e.channel], e), e
			s.missing++
		}
		s.mu.Unlock()
	}
	time.Sleep(s.end - time.Since(s.began))
	for range 60 + int(s.row.delay) {
		s.mu.Lock()
		missing := s.missing
		s.mu.Unlock()
		if missing == 0 {
			return
		}
		time.Sleep(time.Second)
	}
}

func (s *simulation) check() {
	s.mu.Lock()
	defer s.mu.Unlock()
	perSecond := float64(s.requests) / cmp.Or(s.row.outage, s.end).Seconds()
	s.t.Logf("delay %.2f s, %.1f requests/s, %d repeats, %d missing, %d runs for %d events", s.delay.Seconds(), perSecond, s.repeats, s.missing, len(s.applied), len(s.byID))
	if n := s.reordered(); n > 0 {
		s.t.Errorf("the backend applied the events of %d channels out of order", n)
	}
	if s.missing > 0 {
		s.t.Errorf("%d events of working channels did not arrive", s.missing)
	}
	if s.delay.Seconds() > s.row.delay {
		s.t.Errorf("an event of a working channel was late by %v, and the target is %v s", s.delay, s.row.delay)
	}
	if s.row.requests > 0 && perSecond > s.row.requests {
		s.t.Errorf("too many requests: %.1f per second, and the target is %v", perSecond, s.row.requests)
	}
	if s.repeats > s.row.repeats {
		s.t.Errorf("too many repeats: the handler processed one event %d times, and the target is %d", s.repeats, s.row.repeats)
	}
}

// reordered counts the channels in which the backend has applied an event after a newer one from a later request.
func (s *simulation) reordered() int {
	slices.SortStableFunc(s.applied, func(a, b application) int { return cmp.Compare(a.at, b.at) })
	newest, wrong := map[string]application{}, map[string]bool{}
	for _, a := range s.applied {
		name := a.event.channel
		if last, ok := newest[name]; !ok || a.event.at >= last.event.at {
			newest[name] = a
		} else if a.request < last.request {
			wrong[name] = true
		}
	}
	return len(wrong)
}

func (s *simulation) open(c target.Config) (target.Target, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timeout = c.Timeout
	return s, nil
}

// Send implements target.Target. The network's latency depends on the request, so that concurrent requests arrive in a fixed order.
func (s *simulation) Send(ctx context.Context, batch []target.Record) error {
	latency := time.Duration(crc32.ChecksumIEEE([]byte(batch[0].ID))%100_000) + 100*time.Microsecond
	time.Sleep(latency)
	r := s.receive(batch)
	timer := time.NewTimer(r.takes)
	defer timer.Stop()
	select {
	case <-timer.C:
		return s.settle(batch, r)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close implements target.Target.
func (s *simulation) Close() error { return nil }

// receive passes a request to the backend. It returns the response as the rule sees it, with the whole wait in takes.
func (s *simulation) receive(batch []target.Record) response {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := time.Since(s.began)
	measured := at < s.end
	if s.row.outage > 0 {
		measured = at >= troubleAt && at < troubleAt+s.row.outage
	}
	if measured {
		s.requests++
	}
	firstBad := slices.IndexFunc(batch, func(r target.Record) bool { return isBad(r.Channel) })
	r := s.respond(call{at: at, events: len(batch), firstBad: firstBad, random: s.random})
	if r.status == hangs {
		return response{status: hangs, takes: s.timeout, processed: r.processed}
	}
	if r.status == 0 {
		r.processed = len(batch)
	}
	r.takes = s.handle(at, batch[:r.processed], r) - at
	switch {
	case s.row.gateway > 0 && r.takes > s.row.gateway && s.row.gateway < s.timeout:
		r.status, r.takes = http.StatusGatewayTimeout, s.row.gateway
	case r.takes > s.timeout:
		r.status, r.takes = hangs, s.timeout
	}
	return r
}

// handle returns when the backend finishes a request. Like a real server, it does so even if the rule has abandoned the request.
func (s *simulation) handle(at time.Duration, events []target.Record, r response) (done time.Duration) {
	s.received++
	done = at + cmp.Or(r.takes, 5*time.Millisecond)
	for _, record := range events {
		done += r.perEvent
		if e := s.byID[record.ID]; e != nil {
			s.applied = append(s.applied, application{at: done, request: s.received, event: e})
		}
	}
	return done
}

// settle records what a response has delivered, and returns its error.
func (s *simulation) settle(batch []target.Record, r response) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.status == 0 {
		for i := range batch {
			s.deliver(&batch[i])
		}
		return nil
	}
	for _, record := range batch[:r.processed] {
		if first := s.waiting[record.Channel]; len(first) > 0 && first[0].id == record.ID {
			first[0].repeats++
			s.repeats = max(s.repeats, first[0].repeats)
		}
	}
	key := response{status: r.status, retryAfter: r.retryAfter}
	if s.errors[key] == nil {
		s.errors[key] = key.asError()
	}
	return s.errors[key]
}

func (s *simulation) deliver(record *target.Record) {
	if isBad(record.Channel) {
		return
	}
	if restated := record.Source == dispatch.SourceChannelState && s.latest[record.Channel] == record.ID; restated {
		return
	}
	s.latest[record.Channel] = record.ID
	waiting := s.waiting[record.Channel]
	if len(waiting) == 0 || waiting[0].id != record.ID {
		s.t.Errorf("event %s of channel %s is a duplicate or out of order", record.ID, record.Channel)
		return
	}
	now, since := time.Since(s.began), waiting[0].at
	if recovery := troubleAt + s.row.outage; s.row.outage > 0 && now >= recovery {
		since = max(since, recovery)
	}
	s.waiting[record.Channel], s.missing, s.delay = waiting[1:], s.missing-1, max(s.delay, now-since)
}

// asError returns the error that a webhook reports for a response.
func (r response) asError() error {
	switch r.status {
	case refused:
		return target.Failed(target.Connect, errors.New("connection refused"))
	case hangs:
		return target.Failed(target.Timeout, errors.New("no response"))
	}
	rule := &dispatch.Rule{URL: "http://backend.test/", Timeout: dispatch.DefaultTimeout, Lanes: 1}
	hook, err := dispatch.OpenWebhook(&dispatch.SinkConfig{Client: &http.Client{Transport: r}}, rule)
	if err != nil {
		panic(err)
	}
	defer hook.Close()
	failure := target.Classify(hook.Send(context.Background(), []target.Record{{}}))
	failure.Record = nil // a webhook's only record is the whole batch
	return &failure
}

// RoundTrip implements http.RoundTripper.
func (r response) RoundTrip(request *http.Request) (*http.Response, error) {
	header := http.Header{}
	if r.retryAfter {
		header.Set("Retry-After", "1")
	}
	return &http.Response{StatusCode: r.status, Header: header, Body: http.NoBody, Request: request}, nil
}
