// Package worker is a client of the worker API. It keeps a lease, moves between nodes, and runs a function for each assignment.
package worker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"innkeeper/cmd/internal/failover"
	"innkeeper/raftstore/workers"
	"innkeeper/transport/backend/work"
	"innkeeper/transport/errcode"
)

const (
	retryPause     = 200 * time.Millisecond
	maxAnswerBytes = 16 << 20

	// hedgesPerLease determines when a request is late, and another one is sent.
	hedgesPerLease = 16
	// A late request stays open within these bounds. Its answer still counts, and a load balancer that prefers the node with the fewest
	// connections stops choosing a frozen node.
	maxOpenRequests = 32
	maxOpenTime     = time.Minute
)

// The causes with which the context of a job ends.
var (
	ErrVacated   = errors.New("the channel was vacated")
	ErrLeaseLost = errors.New("the worker's lease was not renewed")
	ErrShutdown  = errors.New("the worker is stopping")
)

// ErrInterrupted is the result of a job that neither finished nor failed. Its channel is assigned again without a backoff.
var ErrInterrupted = errors.New("the job was interrupted")

// Job is an assignment.
type Job struct {
	work.Assignment
	URL string // of the node through which it arrived
}

// Config describes a worker.
type Config struct {
	HTTP      *http.Client
	URLs      []string // base URLs of nodes; the worker learns further ones if these name nodes directly
	Key       string
	Group, ID string
	Prefix    *string // nil if the group must exist
	Capacity  int
	Lease     time.Duration // 0 is the default
	FinalRun  bool          // take final runs

	// Do works on one channel, and must return promptly when ctx ends. It returns nil if its work is finished or saved. Any error other
	// than ErrInterrupted and context.Canceled is reported as a failure.
	Do func(ctx context.Context, job Job) error
	// Drain, when closed, makes the worker take nothing new. Run returns when the remaining jobs have ended.
	Drain <-chan struct{}

	// The following are optional. They are called from Run's goroutine, and must not block.
	Renewed func(until time.Time) // all jobs must have ended by that time, unless it is renewed again
	Failed  func(error)           // a request has failed and is retried, or the lease is lost
	Learned func(urls []string)   // all known base URLs, after one was added
	Noticed func(text string)     // the cluster has a warning for the operator
}

// state belongs to Run's goroutine.
type state struct {
	Config
	node      int // index in URLs
	cursor    uint64
	epoch     int // counts the resets of the cursor; answers from earlier ones are ignored
	jobs      map[uint64]running
	releases  []workers.Release
	draining  bool
	announce  bool        // the cluster has yet to learn of the drain
	stopTimer *time.Timer // fires shortly before the lease ends
	stopAt    time.Time   // zero without a lease
	healthy   bool        // the last request succeeded in time
	answered  time.Time   // when a request last succeeded or failed

	// One request waits for changes, and another carries releases meanwhile.
	polling, releasing lane
	open               []*request // oldest first, including late ones
	requests           sync.WaitGroup
	answers            chan *request
	ends               chan end
}

type running struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// lane holds a request until it is answered or late.
type lane struct {
	request *request
	late    <-chan time.Time
}

type request struct {
	poll   work.Poll
	epoch  int
	node   int
	sent   time.Time
	cancel context.CancelFunc

	update work.Update
	err    error
}

type end struct {
	token uint64
	err   error
}

// Run works until ctx ends or a drain is complete, then stops all jobs and leaves the group. It also returns, with an error, if the
// cluster refuses a worker that has no lease. An unreachable cluster is retried indefinitely.
func Run(ctx context.Context, cfg Config) (err error) {
	cfg.Lease, cfg.URLs = cmp.Or(cfg.Lease, work.DefaultLease), slices.Clone(cfg.URLs)
	s := &state{Config: cfg, jobs: map[uint64]running{}, stopTimer: time.NewTimer(0), answered: time.Now(), answers: make(chan *request), ends: make(chan end)}
	s.stopTimer.Stop()
	defer s.stopTimer.Stop()
	requests, cancelRequests := context.WithCancel(context.WithoutCancel(ctx))
	defer s.requests.Wait()
	defer cancelRequests()
	stop, drain := ctx.Done(), cfg.Drain
	for !s.draining || len(s.jobs) > 0 {
		s.send(requests)
		select {
		case r := <-s.answers:
			if err := s.receive(r); err != nil {
				return err
			}
		case <-s.polling.late:
			s.hedge(&s.polling)
		case <-s.releasing.late:
			s.hedge(&s.releasing)
		case e := <-s.ends:
			s.ended(e)
		case <-s.stopTimer.C:
			s.reset(ErrLeaseLost)
		case <-drain:
			s.draining, s.announce, drain = true, true, nil
		case <-stop:
			s.draining, s.announce, stop = true, true, nil
			s.stopJobs(ErrShutdown)
		}
	}
	s.leave(requests)
	return nil
}

// send starts the requests that are due. After a reset, the worker is silent until its jobs have ended.
func (s *state) send(ctx context.Context) {
	if s.cursor == 0 && len(s.jobs) > 0 {
		return
	}
	if s.polling.request == nil {
		s.polling = s.start(ctx, work.Poll{Wait: s.healthy}) // after a failure, an immediate answer renews the lease sooner
	}
	if s.releasing.request == nil && s.cursor != 0 && (len(s.releases) > 0 || s.announce) {
		s.releasing = s.start(ctx, work.Poll{Release: slices.Clone(s.releases[:min(len(s.releases), work.MaxChanges/4)])}) // errors take room in the body
	}
}

// start sends a poll in the background.
func (s *state) start(ctx context.Context, p work.Poll) lane {
	p.Cursor, p.Capacity, p.LeaseMs, p.Draining, p.FinalRun = s.cursor, s.Capacity, s.Lease.Milliseconds(), s.draining, s.FinalRun
	if s.cursor == 0 {
		p.Prefix = s.Prefix
	}
	if len(s.open) == maxOpenRequests {
		s.open[0].cancel()
		s.open = slices.Delete(s.open, 0, 1)
	}
	due := s.Lease / hedgesPerLease
	if p.Wait {
		due += s.Lease / work.RenewalsPerLease
	}
	limited, cancel := context.WithTimeout(ctx, due+maxOpenTime)
	r := &request{poll: p, epoch: s.epoch, node: s.node, sent: time.Now(), cancel: cancel}
	s.open = append(s.open, r)
	base, cfg := s.URLs[s.node], s.Config
	s.requests.Go(func() {
		defer cancel()
		if r.err = cfg.call(limited, http.MethodPost, base, &p, &r.update); r.err != nil {
			select {
			case <-time.After(retryPause):
			case <-ctx.Done():
			}
		}
		select {
		case s.answers <- r:
		case <-ctx.Done():
		}
	})
	return lane{r, time.After(due)}
}

// hedge frees the lane of a late request, so that another one is sent, to the next node if there are several.
func (s *state) hedge(l *lane) {
	if time.Since(s.answered) >= s.Lease/2 {
		s.report(&url.Error{Op: http.MethodPost, URL: s.URLs[l.request.node], Err: context.DeadlineExceeded})
	}
	s.avoid(l.request.node)
	*l = lane{}
}

func (s *state) avoid(node int) {
	if s.healthy = false; node == s.node {
		s.node = (s.node + 1) % len(s.URLs)
	}
}

func (s *state) receive(r *request) error {
	s.open = slices.DeleteFunc(s.open, func(other *request) bool { return other == r })
	late := false
	switch r {
	case s.polling.request:
		s.polling = lane{}
	case s.releasing.request:
		s.releasing = lane{}
	default:
		late = true
	}
	s.checkLease()
	refusal, _ := errors.AsType[*errcode.Error](r.err)
	switch {
	case r.epoch != s.epoch:
	case r.poll.Cursor == 0 && s.cursor != 0: // a repeated join, which may belong to another session
	case refusal != nil && refusal.Code == errcode.WorkerGone:
		s.reset(ErrLeaseLost)
	case refusal != nil && s.cursor == 0 && refusal.StatusCode < 500 && refusal.StatusCode != http.StatusTooManyRequests:
		return refusal
	case r.err == nil:
		s.healthy, s.answered, s.announce = true, time.Now(), s.announce && !r.poll.Draining
		if len(r.poll.Release) > 0 {
			done := tokensOf(r.poll.Release)
			s.releases = slices.DeleteFunc(s.releases, func(r workers.Release) bool { return done[r.Token] })
		}
		s.apply(r)
	case !late || refusal != nil:
		s.answered = time.Now()
		s.report(r.err)
		if !late {
			s.avoid(r.node)
		}
	}
	return nil
}

// checkLease does not rely on the timer, because other events can be ready at the same time after the process was suspended.
func (s *state) checkLease() {
	if !s.stopAt.IsZero() && !time.Now().Before(s.stopAt) {
		s.reset(ErrLeaseLost)
	}
}

func tokensOf(releases []workers.Release) map[uint64]bool {
	tokens := make(map[uint64]bool, len(releases))
	for _, r := range releases {
		tokens[r.Token] = true
	}
	return tokens
}

// apply acts on an update. Those of concurrent requests can overlap, and arrive in any order.
func (s *state) apply(r *request) {
	s.Lease = time.Duration(r.update.LeaseMs) * time.Millisecond
	until := r.sent.Add(s.Lease)
	if stopAt := until.Add(-s.Lease / work.RenewalsPerLease); stopAt.After(s.stopAt) {
		if !time.Now().Before(stopAt) {
			return // the answer took too long, so the assignments may have moved
		}
		s.stopAt = stopAt
		s.stopTimer.Reset(time.Until(stopAt))
		if s.Renewed != nil {
			s.Renewed(until)
		}
	}
	s.learn(s.URLs[r.node], r.update.Nodes)
	if r.update.Notice != "" && s.Noticed != nil {
		s.Noticed(r.update.Notice)
	}
	released := tokensOf(s.releases)
	for _, one := range r.update.Start {
		switch token := one.FencingToken; {
		case token <= s.cursor || released[token]:
		case s.draining:
			s.releases = append(s.releases, workers.Release{Token: token})
		default:
			s.run(Job{one, s.URLs[r.node]})
		}
	}
	for _, one := range r.update.Stop {
		if job, ok := s.jobs[one.FencingToken]; ok {
			job.cancel(ErrVacated)
		} else if !released[one.FencingToken] {
			s.releases = append(s.releases, workers.Release{Token: one.FencingToken})
		}
	}
	s.cursor = max(s.cursor, r.update.Cursor)
}

// learn adds nodes to try when the current one fails.
func (s *state) learn(base string, nodes []string) {
	known := len(s.URLs)
	for _, node := range nodes {
		if u, err := url.Parse(base); err == nil {
			if u.Host = node; !slices.Contains(s.URLs, u.String()) {
				s.URLs = append(s.URLs, u.String())
			}
		}
	}
	if len(s.URLs) > known && s.Learned != nil {
		s.Learned(slices.Clone(s.URLs))
	}
}

func (s *state) run(job Job) {
	ctx, cancel := context.WithCancelCause(context.Background())
	s.jobs[job.FencingToken] = running{ctx, cancel}
	do := s.Do
	go func() { s.ends <- end{job.FencingToken, do(ctx, job)} }()
}

// ended queues the release of a job. A job that the worker itself has stopped is never finished, because its channel has to move.
func (s *state) ended(e end) {
	s.checkLease()
	job := s.jobs[e.token]
	cause, release := context.Cause(job.ctx), workers.Release{Token: e.token}
	job.cancel(nil)
	delete(s.jobs, e.token)
	switch {
	case e.err != nil && !errors.Is(e.err, ErrInterrupted) && !errors.Is(e.err, context.Canceled):
		release.Outcome, release.Error = workers.OutcomeFailed, work.ClipError(e.err.Error())
	case cause == ErrLeaseLost:
		return // if the session has survived, the job starts again
	case e.err == nil && cause != ErrShutdown:
		release.Outcome = workers.OutcomeFinished
	}
	s.releases = append(s.releases, release)
}

func (s *state) stopJobs(cause error) {
	for _, job := range s.jobs {
		job.cancel(cause)
	}
}

// reset stops all jobs. The worker starts again from cursor 0 when they have ended.
func (s *state) reset(cause error) {
	if s.cursor != 0 {
		s.report(cause)
	}
	s.stopJobs(cause)
	s.stopTimer.Stop()
	s.cursor, s.stopAt, s.healthy = 0, time.Time{}, false
	s.epoch++
}

func (s *state) report(err error) {
	if s.Failed != nil {
		s.Failed(err)
	}
}

// leave reports the last outcomes and ends the session, so that the channels move immediately. If that fails, they move when the lease ends.
func (s *state) leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.Lease/2)
	defer cancel()
	s.releases = slices.DeleteFunc(s.releases, func(r workers.Release) bool { return r.Outcome == "" })
	call := func(method string, p *work.Poll) error {
		_, err := failover.Hedge(ctx, s.Lease/hedgesPerLease, func(ctx context.Context, attempt int) (struct{}, error) {
			return struct{}{}, s.call(ctx, method, s.URLs[(s.node+attempt)%len(s.URLs)], p, new(struct{}))
		})
		return err
	}
	for releases := range slices.Chunk(s.releases, work.MaxChanges/4) {
		if s.cursor == 0 || call(http.MethodPost, &work.Poll{Cursor: s.cursor, Draining: true, Release: releases}) != nil {
			break
		}
	}
	call(http.MethodDelete, nil)
}

// call makes one request. An error that the cluster has sent is a *errcode.Error.
func (c *Config) call(ctx context.Context, method, base string, p *work.Poll, answer any) error {
	var body []byte
	if p != nil {
		body, _ = json.Marshal(p)
	}
	address := fmt.Sprintf("%s%s/%s/workers/%s", strings.TrimSuffix(base, "/"), work.Path, url.PathEscape(c.Group), url.PathEscape(c.ID))
	request, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return err
	}
	name, secret, _ := strings.Cut(c.Key, ":")
	request.SetBasicAuth(name, secret)
	request.Header.Set("Content-Type", "application/json")
	response, err := c.HTTP.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes)); err != nil {
		return err
	}
	if response.StatusCode == http.StatusOK && json.Unmarshal(body, answer) == nil {
		return nil
	}
	var refusal struct{ Error *errcode.Error }
	if json.Unmarshal(body, &refusal) == nil && refusal.Error != nil {
		return refusal.Error
	}
	return fmt.Errorf("unexpected response from %s (status %d); is it the client address of a node?", request.URL.Host, response.StatusCode)
}
