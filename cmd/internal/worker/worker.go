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
	"time"

	"innkeeper/raftstore/workers"
	"innkeeper/transport/errcode"
	"innkeeper/transport/work"
)

const (
	retryPause     = 200 * time.Millisecond
	maxAnswerBytes = 16 << 20
)

// The causes with which the context of a job ends.
var (
	ErrVacated   = errors.New("the channel was vacated")
	ErrLeaseLost = errors.New("the worker's lease was not renewed")
	ErrShutdown  = errors.New("the worker is stopping")
)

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

	// Do works on one channel, and must return promptly when ctx ends. If it returns before that, the work is finished or has failed.
	Do func(ctx context.Context, job Job) error
	// Drain, when closed, makes the worker take nothing new. Run returns when the remaining jobs have ended.
	Drain <-chan struct{}

	// The following are optional. They are called from Run's goroutine, and must not block.
	Renewed func(until time.Time) // all jobs must have ended by that time, unless it is renewed again
	Failed  func(error)           // a request has failed and is retried, or the lease is lost
}

// state belongs to Run's goroutine.
type state struct {
	Config
	node      int // index in URLs
	cursor    uint64
	epoch     int // counts the resets of the cursor; answers from earlier ones are ignored
	jobs      map[uint64]context.CancelCauseFunc
	releases  []workers.Release
	draining  bool
	stopTimer *time.Timer // fires shortly before the lease ends
	stopAt    time.Time   // zero without a lease
	healthy   bool        // the last request succeeded

	// One request waits for changes, and another carries releases meanwhile.
	polling, releasing bool
	answers            chan answer
	ends               chan end
}

type answer struct {
	poll   work.Poll
	epoch  int
	node   int
	sent   time.Time
	update work.Update
	err    error
}

type end struct {
	release workers.Release
	cause   error // of the job's context when it returned
}

// Run works until ctx ends or a drain is complete, then stops all jobs and leaves the group. It also returns, with an error, if the
// cluster refuses a worker that has no lease. An unreachable cluster is retried indefinitely.
func Run(ctx context.Context, cfg Config) (err error) {
	cfg.Lease, cfg.URLs = cmp.Or(cfg.Lease, work.DefaultLease), slices.Clone(cfg.URLs)
	s := &state{Config: cfg, jobs: map[uint64]context.CancelCauseFunc{}, stopTimer: time.NewTimer(0), answers: make(chan answer, 2), ends: make(chan end)}
	s.stopTimer.Stop()
	defer s.stopTimer.Stop()
	requests, cancelRequests := context.WithCancel(context.WithoutCancel(ctx))
	stop, drain := ctx.Done(), cfg.Drain
	for err == nil && (!s.draining || len(s.jobs) > 0) {
		s.send(requests)
		select {
		case a := <-s.answers:
			err = s.receive(a)
		case e := <-s.ends:
			if delete(s.jobs, e.release.Token); e.cause != ErrLeaseLost { // if the session has survived, that job starts again
				s.releases = append(s.releases, e.release)
			}
		case <-s.stopTimer.C:
			s.reset(ErrLeaseLost)
		case <-drain:
			s.draining, drain = true, nil
			s.announceDrain(requests)
		case <-stop:
			s.draining, stop = true, nil
			s.stopJobs(ErrShutdown)
		}
	}
	cancelRequests()
	for _, open := range []bool{s.polling, s.releasing} {
		if open {
			<-s.answers
		}
	}
	if err == nil {
		s.leave(context.WithoutCancel(ctx))
	}
	return err
}

// send starts the requests that are due. After a reset, the worker is silent until its jobs have ended.
func (s *state) send(ctx context.Context) {
	if s.cursor == 0 && len(s.jobs) > 0 {
		return
	}
	if !s.polling {
		s.polling = true
		s.start(ctx, work.Poll{Wait: true})
	}
	if !s.releasing && s.cursor != 0 && len(s.releases) > 0 {
		s.releasing = true
		s.start(ctx, work.Poll{Release: slices.Clone(s.releases[:min(len(s.releases), work.MaxChanges/4)])}) // errors take room in the body
	}
}

func (s *state) announceDrain(ctx context.Context) {
	if !s.releasing && s.cursor != 0 {
		s.releasing = true
		s.start(ctx, work.Poll{})
	}
}

// start sends a poll in the background. After a failure, it pauses first, and asks for an immediate answer to renew the lease sooner.
func (s *state) start(ctx context.Context, p work.Poll) {
	a := answer{epoch: s.epoch, node: s.node}
	a.poll = work.Poll{
		Cursor: s.cursor, Capacity: s.Capacity, LeaseMs: s.Lease.Milliseconds(), Draining: s.draining, Release: p.Release, Wait: p.Wait,
	}
	if s.cursor == 0 {
		a.poll.Prefix = s.Prefix
	}
	sent, base, cfg := a.poll, s.URLs[s.node], s.Config
	sent.Wait = sent.Wait && s.healthy
	go func() {
		a.sent = time.Now()
		if a.err = cfg.call(ctx, http.MethodPost, base, &sent, &a.update); a.err != nil {
			select {
			case <-time.After(retryPause):
			case <-ctx.Done():
			}
		}
		s.answers <- a
	}()
}

func (s *state) receive(a answer) error {
	if a.poll.Wait {
		s.polling = false
	} else {
		s.releasing = false
	}
	if !s.stopAt.IsZero() && !time.Now().Before(s.stopAt) {
		s.reset(ErrLeaseLost)
	}
	refusal, _ := errors.AsType[*errcode.Error](a.err)
	switch s.healthy = a.err == nil; {
	case a.epoch != s.epoch:
	case refusal != nil && refusal.Code == errcode.WorkerGone:
		s.reset(ErrLeaseLost)
	case refusal != nil && s.cursor == 0 && refusal.StatusCode < 500 && refusal.StatusCode != http.StatusTooManyRequests:
		return refusal
	case a.err != nil:
		if a.node == s.node {
			s.node = (s.node + 1) % len(s.URLs)
		}
		s.report(a.err)
	default:
		s.releases = s.releases[len(a.poll.Release):]
		s.apply(a)
	}
	return nil
}

// apply acts on an update. Those of concurrent requests can overlap, and arrive in any order.
func (s *state) apply(a answer) {
	s.Lease = time.Duration(a.update.LeaseMs) * time.Millisecond
	until := a.sent.Add(s.Lease)
	if stopAt := until.Add(-s.Lease / work.RenewalsPerLease); stopAt.After(s.stopAt) {
		if !time.Now().Before(stopAt) {
			return // the process was paused, so the assignments may have moved
		}
		s.stopAt = stopAt
		s.stopTimer.Reset(time.Until(stopAt))
		if s.Renewed != nil {
			s.Renewed(until)
		}
	}
	s.learn(s.URLs[a.node], a.update.Nodes)
	released := make(map[uint64]bool, len(s.releases))
	for _, r := range s.releases {
		released[r.Token] = true
	}
	for _, one := range a.update.Start {
		switch token := one.FencingToken; {
		case token <= s.cursor || released[token]:
		case s.draining:
			s.releases = append(s.releases, workers.Release{Token: token})
		default:
			s.run(Job{one, s.URLs[a.node]})
		}
	}
	for _, one := range a.update.Stop {
		if cancel := s.jobs[one.FencingToken]; cancel != nil {
			cancel(ErrVacated)
		} else if !released[one.FencingToken] {
			s.releases = append(s.releases, workers.Release{Token: one.FencingToken})
		}
	}
	s.cursor = max(s.cursor, a.update.Cursor)
}

// learn adds nodes to try when the current one fails.
func (s *state) learn(base string, nodes []string) {
	for _, node := range nodes {
		if u, err := url.Parse(base); err == nil {
			if u.Host = node; !slices.Contains(s.URLs, u.String()) {
				s.URLs = append(s.URLs, u.String())
			}
		}
	}
}

func (s *state) run(job Job) {
	ctx, cancel := context.WithCancelCause(context.Background())
	s.jobs[job.FencingToken] = cancel
	do := s.Do
	go func() {
		defer cancel(nil)
		err := do(ctx, job)
		e := end{workers.Release{Token: job.FencingToken}, context.Cause(ctx)}
		switch {
		case e.cause != nil:
		case err != nil:
			e.release.Outcome, e.release.Error = workers.OutcomeFailed, work.ClipError(err.Error())
		default:
			e.release.Outcome = workers.OutcomeFinished
		}
		s.ends <- e
	}()
}

func (s *state) stopJobs(cause error) {
	for _, cancel := range s.jobs {
		cancel(cause)
	}
}

// reset stops all jobs. The worker starts again from cursor 0 when they have ended.
func (s *state) reset(cause error) {
	if s.cursor != 0 {
		s.report(cause)
	}
	s.stopJobs(cause)
	s.stopTimer.Stop()
	s.cursor, s.stopAt = 0, time.Time{}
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
	for i := range s.URLs {
		base := s.URLs[(s.node+i)%len(s.URLs)]
		for releases := range slices.Chunk(s.releases, work.MaxChanges/4) {
			if s.cursor == 0 || s.call(ctx, http.MethodPost, base, &work.Poll{Cursor: s.cursor, Draining: true, Release: releases}, new(work.Update)) != nil {
				break
			}
		}
		if s.call(ctx, http.MethodDelete, base, nil, new(struct{})) == nil {
			return
		}
	}
}

// call makes one request. An error that the cluster has sent is a *errcode.Error.
func (c *Config) call(ctx context.Context, method, base string, p *work.Poll, answer any) error {
	timeout, body := c.Lease/4, []byte(nil)
	if p != nil {
		if body, _ = json.Marshal(p); p.Wait {
			timeout += c.Lease / work.RenewalsPerLease
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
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
