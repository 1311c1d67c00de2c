// Package crew is the workload that checks G13, in the simulator and on real processes. It runs the workers of one group, makes them
// crash, pause and lose their connection, and records what they do. Observed.Check judges the record.
//
// Every job publishes with its token while it runs, and goes on for a while afterwards, as a paused process that wakes up late would.
// With Config.FinalRuns, a job also saves when it is stopped: it publishes once more, and reports whether it has succeeded.
package crew

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"innkeeper/cmd/internal/client"
	"innkeeper/packaging/libraries/go/backend"
	"innkeeper/raftstore/workers"
	workerapi "innkeeper/transport/backend/workers"
)

const (
	// Group is the ID of the group.
	Group = "crew"
	// MessageName is the name of the workers' messages, which other workloads on the same channels ignore.
	MessageName = "work"

	requestTimeout = 3 * time.Second
	// latePublishes is how often a job publishes after its end, at doubling intervals.
	latePublishes = 4
	// maxStopTime is how long a job may take to stop after its channel was vacated.
	maxStopTime = 3 * time.Second
)

// Config describes the workload.
type Config struct {
	HTTP              *http.Client
	Key, Prefix       string
	Nodes             func() []string // client addresses
	Seed              uint64
	Workers, Capacity int
	Every             time.Duration // between the publishes of a job
	FaultEvery        time.Duration // mean time between the faults of each worker; 0 is none
	FinalRuns         bool          // needs feature level 5
}

// Crew is a running workload.
type Crew struct {
	cfg  Config
	ctx  context.Context
	stop context.CancelFunc
	calm chan struct{}
	wg   sync.WaitGroup

	mu       sync.Mutex
	rng      *rand.Rand
	members  []*member // the current one of each place
	observed Observed
	tokens   map[uint64]string
}

// fault is the condition of a worker's requests to the worker API. Its publishes always get through, which is the worst case.
type fault uint8

const (
	healthy fault = iota
	cutOff        // requests are lost
	paused        // requests are served, but their answers are held back
	crashed
)

// member is one life of a worker.
type member struct {
	crew  *Crew
	id    string
	crash context.CancelFunc

	// Guarded by crew.mu.
	fault     fault
	leaseEnds time.Time
}

// Start starts the workers.
func Start(ctx context.Context, cfg Config) *Crew {
	c := &Crew{cfg: cfg, calm: make(chan struct{}), rng: rand.New(rand.NewPCG(cfg.Seed, 13)), members: make([]*member, cfg.Workers), tokens: map[uint64]string{}}
	c.ctx, c.stop = context.WithCancel(ctx)
	c.observed.Capacity, c.observed.FinalRuns = cfg.Capacity, cfg.FinalRuns
	for place := range cfg.Workers {
		c.Restart(place)
		if cfg.FaultEvery > 0 {
			c.wg.Go(func() { c.injectFaults(place) })
		}
	}
	return c
}

// Stop ends everything and waits for it.
func (c *Crew) Stop() {
	c.stop()
	c.wg.Wait()
	c.cfg.HTTP.CloseIdleConnections()
}

// EndFaults stops the faults of workers. Call it once.
func (c *Crew) EndFaults() { close(c.calm) }

func (c *Crew) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *Crew) random(below int64) (n int64) {
	c.locked(func() { n = c.rng.Int64N(below) })
	return n
}

func (c *Crew) upTo(d time.Duration) time.Duration { return time.Duration(c.random(int64(d))) }

// sleep reports whether d has passed before the workload stopped, and before or was closed.
func (c *Crew) sleep(d time.Duration, or <-chan struct{}) bool {
	select {
	case <-time.After(d):
		return true
	case <-or:
	case <-c.ctx.Done():
	}
	return false
}

func (c *Crew) injectFaults(place int) {
	for c.sleep(c.upTo(2*c.cfg.FaultEvery), c.calm) {
		f, length := fault(1+c.random(3)), c.upTo(2*workerapi.DefaultLease)
		if f == crashed {
			c.Crash(place)
			c.sleep(length, c.calm)
			c.Restart(place)
			continue
		}
		c.locked(func() { c.members[place].fault = f; c.observed.Faults++ })
		c.sleep(length, c.calm)
		c.locked(func() { c.members[place].fault = healthy })
	}
}

// Crash ends a worker and its jobs without telling the cluster, and returns its ID.
func (c *Crew) Crash(place int) (id string) {
	c.locked(func() {
		m := c.members[place]
		m.fault, id = crashed, m.id
		m.crash()
		c.observed.Faults++
	})
	return id
}

// CutOff makes a worker lose its requests for a while.
func (c *Crew) CutOff(place int, d time.Duration) {
	c.locked(func() { c.members[place].fault = cutOff; c.observed.Faults++ })
	c.sleep(d, nil)
	c.locked(func() { c.members[place].fault = healthy })
}

// Restart starts a new worker in a place.
func (c *Crew) Restart(place int) {
	ctx, crash := context.WithCancel(c.ctx)
	m := &member{crew: c, id: fmt.Sprintf("w%d-%x", place, c.random(1<<32)), crash: crash}
	c.locked(func() { c.members[place] = m })
	var urls []string
	for nodes, i := c.cfg.Nodes(), 0; i < len(nodes); i++ {
		urls = append(urls, "http://"+nodes[(place+i)%len(nodes)])
	}
	c.wg.Go(func() {
		err := backend.Work(ctx, backend.WorkConfig{
			NoReceipts: true,
			HTTPClient: &http.Client{Transport: m}, URLs: urls, Key: c.cfg.Key, Group: Group, WorkerID: m.id, Capacity: c.cfg.Capacity,
			Prefix: c.cfg.Prefix, AllChannels: c.cfg.Prefix == "", FinalRuns: c.cfg.FinalRuns, Logger: slog.New(slog.DiscardHandler),
			StopTimeout: backend.NoTimeout, FinalRunTimeout: backend.NoTimeout, // the record of a job must end before its release
			OnLease: func(l backend.Lease) { c.locked(func() { m.leaseEnds = l.Until.Add(-time.Second) }) },
		}, m.do)
		if err != nil {
			c.locked(func() {
				c.observed.Problems = append(c.observed.Problems, fmt.Sprintf("worker %s was refused: %v", m.id, err))
			})
		}
	})
}

func (m *member) condition() (f fault) {
	m.crew.locked(func() { f = m.fault })
	return f
}

// RoundTrip applies the worker's fault to a request.
func (m *member) RoundTrip(r *http.Request) (*http.Response, error) {
	if f := m.condition(); f == crashed || f == cutOff || m.crew.ctx.Err() != nil {
		r.Body.Close()
		return nil, errors.New("the worker has no connection")
	}
	response, err := m.crew.cfg.HTTP.Transport.RoundTrip(r)
	for err == nil && m.condition() == paused && m.crew.sleep(100*time.Millisecond, nil) {
		continue // beyond the request's deadline, like a suspended process
	}
	return response, err
}

// do is a job. With faults, some jobs fail.
func (m *member) do(ctx context.Context, job *backend.Job) (err error) {
	c, index := m.crew, 0
	c.locked(func() {
		index, c.tokens[job.FencingToken] = len(c.observed.Runs), job.Token
		c.observed.Runs = append(c.observed.Runs, Run{Worker: m.id, Channel: job.Channel, Token: job.FencingToken, Began: time.Now(), Final: job.FinalRun})
	})
	ended := make(chan struct{})
	defer close(ended)
	c.wg.Go(func() {
		for c.publish(job.Channel, job.FencingToken); c.sleep(c.cfg.Every, ended); {
			c.publish(job.Channel, job.FencingToken)
		}
		for i := 0; i < latePublishes && c.sleep(c.upTo(time.Second<<i), nil); i++ {
			c.publish(job.Channel, job.FencingToken)
		}
	})
	saves, refused := false, false
	switch {
	case c.plansFailure() && c.sleep(c.upTo(5*time.Second), ctx.Done()) && !c.isCalm():
		err = errors.New("a planned failure")
	case job.FinalRun:
		saves = c.sleep(c.upTo(time.Second), ctx.Done())
	default:
		<-ctx.Done()
	}
	if err == nil && context.Cause(ctx) == backend.ErrVacated {
		m.stopSlowly()
		saves = true
	}
	if saves && c.cfg.FinalRuns {
		if refused = m.publishFinalState(job); c.plansFailure() && !c.isCalm() {
			err = errors.New("a planned failure to save")
		}
	}
	c.locked(func() {
		r := &c.observed.Runs[index]
		r.Ended, r.Saved, r.Refused = time.Now(), saves && err == nil && m.fault != crashed, refused
	})
	return err
}

func (c *Crew) plansFailure() bool { return c.cfg.FaultEvery > 0 && c.random(8) == 0 }

// publishFinalState reports whether the publish was fenced, although it ended within the lease.
func (m *member) publishFinalState(job *backend.Job) (refused bool) {
	var leaseEnds time.Time
	m.crew.locked(func() { leaseEnds = m.leaseEnds })
	ctx, cancel := context.WithDeadline(m.crew.ctx, leaseEnds)
	defer cancel()
	return m.crew.send(ctx, job.Channel, job.FencingToken) == http.StatusConflict && time.Now().Before(leaseEnds)
}

// stopSlowly takes a while, so that channels are occupied again before they are released. It never outlasts the lease, which a real
// worker ensures by killing its processes.
func (m *member) stopSlowly() {
	limit := m.crew.upTo(maxStopTime)
	m.crew.locked(func() { limit = min(limit, time.Until(m.leaseEnds)) })
	m.crew.sleep(limit, nil)
}

func (c *Crew) isCalm() bool {
	select {
	case <-c.calm:
		return true
	default:
		return false
	}
}

// publish publishes through a random node, and reports whether that was accepted.
func (c *Crew) publish(channel string, fence uint64) bool {
	return c.send(c.ctx, channel, fence) == http.StatusCreated
}

// send returns the status of a publish, or 0 if there is no response.
func (c *Crew) send(ctx context.Context, channel string, fence uint64) (status int) {
	var token string
	c.locked(func() { token = c.tokens[fence] })
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	nodes := c.cfg.Nodes()
	address := "http://" + nodes[c.random(int64(len(nodes)))] + "/channels/" + url.PathEscape(channel) + "/messages"
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(fmt.Sprintf(`{"name":%q,"data":"%d"}`, MessageName, fence)))
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/json")
	p := Publish{Channel: channel, Token: fence, Sent: time.Now()}
	response, err := c.cfg.HTTP.Do(r)
	if err != nil {
		return 0
	}
	io.Copy(io.Discard, response.Body)
	response.Body.Close()
	p.Acked = time.Now()
	c.locked(func() {
		switch response.StatusCode {
		case http.StatusCreated:
			c.observed.Publishes = append(c.observed.Publishes, p)
		case http.StatusConflict:
			c.observed.Fenced++
		}
	})
	return response.StatusCode
}

// Observed returns a copy of the record.
func (c *Crew) Observed() *Observed {
	c.mu.Lock()
	defer c.mu.Unlock()
	o := c.observed
	o.Runs, o.Publishes, o.Problems = slices.Clone(o.Runs), slices.Clone(o.Publishes), slices.Clone(o.Problems)
	return &o
}

// Unsettled says how the running jobs differ from the occupied channels, or returns "" if they agree. The workers must have enough capacity.
func (c *Crew) Unsettled() string {
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	var occupied struct{ Channels []struct{ Channel string } }
	var group workers.Details
	api, node := client.Endpoint{HTTP: c.cfg.HTTP, Key: c.cfg.Key}, c.cfg.Nodes()[0]
	_, err := api.Call(ctx, http.MethodGet, node, "/occupied?consistency=leader&prefix="+url.QueryEscape(c.cfg.Prefix), &occupied)
	if err == nil {
		_, err = api.Call(ctx, http.MethodGet, node, workerapi.Path+"/"+Group+"/details?limit=1000", &group)
	}
	if err != nil {
		return fmt.Sprint("the state of the group cannot be read: ", err)
	}
	running := c.Observed().Running()
	for _, ch := range group.Channels {
		if r := running[ch.Name]; ch.State != "running" || r.Token != ch.Token {
			return fmt.Sprintf("%s is %s with token %d on worker %q, but the job that runs is %+v", ch.Name, ch.State, ch.Token, ch.Worker, r)
		}
	}
	for _, ch := range occupied.Channels {
		if _, ok := running[ch.Channel]; !ok {
			return ch.Channel + " is occupied and has no holder"
		}
		delete(running, ch.Channel)
	}
	if len(running) > 0 {
		return fmt.Sprintf("the assignments of vacant channels have not ended: %v", slices.Sorted(maps.Keys(running)))
	}
	if group.Workers != c.cfg.Workers {
		return fmt.Sprintf("the group has %d workers instead of %d", group.Workers, c.cfg.Workers)
	}
	return ""
}

// Finish waits until the jobs agree with the occupied channels, tries the token of each channel's current and previous assignment, and
// returns the record. All faults and all churn must have ended.
func (c *Crew) Finish() *Observed {
	var problems []string
	why := c.Unsettled()
	for end := time.Now().Add(settleWithin); why != "" && time.Now().Before(end) && c.sleep(time.Second, nil); {
		why = c.Unsettled()
	}
	if why != "" {
		problems = append(problems, why)
	}
	o := c.Observed()
	running, previous := o.Running(), map[string]uint64{}
	for _, r := range o.Runs {
		if r.Token != running[r.Channel].Token {
			previous[r.Channel] = r.Token
		}
	}
	c.sleep(time.Second, nil) // for followers to apply the last change
	for channel, token := range previous {
		if c.publish(channel, token) {
			problems = append(problems, fmt.Sprintf("%s accepts a publish of the ended assignment %d", channel, token))
		}
	}
	for channel, r := range running {
		accepted := c.publish(channel, r.Token)
		if !accepted && !c.publish(channel, r.Token) { // the first may find a broken connection
			problems = append(problems, fmt.Sprintf("%s refuses the publishes of its holder", channel))
		}
	}
	o = c.Observed()
	o.Problems, o.Settled = append(o.Problems, problems...), why == ""
	return o
}

// settleWithin covers a lost worker's lease and the longest backoff.
const settleWithin = 75 * time.Second
