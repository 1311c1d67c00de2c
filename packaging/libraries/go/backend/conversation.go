package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	defaultMaxAttempts = 3
	maxNames           = 30
	// saveInterval is the shortest time between two writes that only acknowledge.
	saveInterval = time.Second
)

var errGap = errors.New("messages may have expired or been lost before a job read them; to keep them longer, set persist on the namespace")

// messaging connects the jobs of a worker to the cluster.
type messaging struct {
	group          string
	attach, detach func(*reader)
	write          func(context.Context, *write) (written, error)
	report         func(error)

	usesLoop, usesSDK atomic.Bool // how the handler reads
}

// recordsPositions is false for a handler that reads with an SDK. The cluster must not offer its messages again.
func (m *messaging) recordsPositions() bool { return m.usesLoop.Load() || !m.usesSDK.Load() }

// conversation is a job's loop over its messages: its position, the attempts of each message, and the replies.
type conversation struct {
	cluster    *messaging
	assignment assignment
	job        context.Context // ends when the job must stop
	stop       context.CancelCauseFunc
	writable   context.Context // ends with the job or the lease
	revoke     context.CancelFunc

	used, progress  atomic.Bool // it has written, and has acknowledged a message
	busy, finishing atomic.Bool // the handler has a message, and the worker shuts down

	writing  sync.Mutex
	unknown  error // of a write with an unknown outcome; another write could move the position back
	recorded bool  // it has written a position
	// blocked is set during each later write, and stays set if that is not confirmed. The release then takes back the recorded attempt.
	blocked atomic.Bool
	origin  atomic.Value // the string of the message that the handler has, for Job.Publish

	mu          sync.Mutex // held by the loop except in its body, by a reply, and by close
	inbox       *inbox
	open        *inboxItem // the message that awaits its acknowledgment
	position    jobPosition
	unsaved     bool
	saveAt      time.Time
	maxAttempts int
	suspect     bool // the backlog may have crashed the previous job, so each attempt is recorded before it begins
}

func newConversation(ctx context.Context, cluster *messaging, a assignment) *conversation {
	c := &conversation{cluster: cluster, assignment: a, suspect: a.Failures > 0}
	c.job, c.stop = context.WithCancelCause(ctx)
	c.writable, c.revoke = context.WithCancel(ctx)
	return c
}

// shutDown stops the job after its current message, or after a timeout.
func (c *conversation) shutDown(timeout time.Duration) {
	c.finishing.Store(true)
	if !c.busy.Load() {
		c.stop(ErrShutdown)
	} else if timeout >= 0 {
		timer := time.AfterFunc(timeout, func() { c.stop(ErrShutdown) })
		context.AfterFunc(c.job, func() { timer.Stop() })
	}
}

func (c *conversation) loop(ctx context.Context, options MessageOptions, yield func(*Message) bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	context.AfterFunc(c.job, func() { cancel(context.Cause(c.job)) })
	r, err := c.begin(ctx, options)
	if err != nil {
		return err
	}
	c.cluster.attach(r)
	defer c.cluster.detach(r)
	for more := true; more && err == nil && !c.stopped(); {
		if c.unsaved && !time.Now().Before(c.saveAt) {
			err = c.write("save", payload{})
			continue
		}
		item, status := c.inbox.take()
		if status.gap {
			c.report(errGap)
		}
		if status.resume {
			c.cluster.attach(r)
		}
		switch {
		case status.refusal != nil:
			return status.refusal
		case item != nil && item.isMessage():
			more, err = c.offer(item, yield)
		case item != nil:
			c.position.After, c.unsaved = item.Serial, true
		case status.live && c.position.Question != "":
			err = c.forgetQuestion()
		case status.live && c.assignment.FinalRun:
			return nil
		default:
			c.suspect = c.suspect && !status.live
			c.wait()
		}
	}
	return err
}

func (c *conversation) stopped() bool { return c.job.Err() != nil || c.inbox.ctx.Err() != nil }

// begin finds the position at which the job starts.
func (c *conversation) begin(ctx context.Context, options MessageOptions) (*reader, error) {
	switch {
	case c.inbox != nil:
		return nil, errors.New("the job already has a loop over its messages; use one loop with several names")
	case options.MaxAttempts < 0 || len(options.Names) > maxNames:
		return nil, fmt.Errorf("the options have %d attempts and %d names; use at least 1 attempt and at most %d names", options.MaxAttempts, len(options.Names), maxNames)
	}
	c.cluster.usesLoop.Store(true)
	c.inbox, c.maxAttempts = &inbox{ctx: ctx, cancelName: options.Cancel, wake: make(bell, 1)}, cmp.Or(options.MaxAttempts, defaultMaxAttempts)
	names := slices.Clone(options.Names)
	if len(names) > 0 && options.Cancel != "" {
		names = append(names, options.Cancel)
	}
	err := c.write("open", payload{})
	return &reader{
		Channel: c.assignment.Channel, Group: c.cluster.group, Names: names, After: c.position.After, since: time.Now(), receive: c.inbox.receive, fail: c.inbox.fail,
	}, err
}

func (c *conversation) wait() {
	var save <-chan time.Time
	if c.unsaved {
		save = time.After(time.Until(c.saveAt))
	}
	select {
	case <-c.inbox.wake:
	case <-save:
	case <-c.inbox.ctx.Done():
	}
}

// offer passes a message to the handler, unless it is cancelled or has used up its attempts.
func (c *conversation) offer(item *inboxItem, yield func(*Message) bool) (more bool, err error) {
	if c.position.Question != item.Serial {
		if err := c.forgetQuestion(); err != nil {
			return false, err
		}
	}
	c.open, c.position.Question, c.position.Origin = item, item.Serial, item.Origin
	c.position.Attempts++
	switch {
	case item.cancelled():
		return true, c.acknowledge()
	case c.position.Attempts > c.maxAttempts:
		return true, c.giveUp()
	case c.suspect:
		err = c.write("save", payload{})
	}
	if err != nil || c.stopped() || !c.handle(item, yield) || c.stopped() {
		return false, err
	}
	if c.finishing.Load() {
		c.stop(ErrShutdown)
	}
	return true, c.acknowledge()
}

// handle runs the body of the loop.
func (c *conversation) handle(item *inboxItem, yield func(*Message) bool) bool {
	m := &Message{
		Name: item.Name, Extras: []byte(cmp.Or(item.Extras, "{}")), Serial: item.Serial, ClientID: item.ClientID, Time: time.UnixMilli(item.TimeMs),
		Attempt: c.position.Attempts, conversation: c, item: item,
	}
	m.Data, m.Encoding = item.decode()
	c.origin.Store(item.Origin)
	defer c.origin.Store("")
	c.busy.Store(true)
	defer c.busy.Store(false)
	c.mu.Unlock()
	defer c.mu.Lock()
	return yield(m)
}

func (c *conversation) reply(item *inboxItem, produce func() (payload, error)) error {
	errRepeated := errors.New("a message has one reply, before the loop continues; use Job.Publish for further messages")
	if !c.mu.TryLock() {
		return errRepeated
	}
	defer c.mu.Unlock()
	if c.open != item {
		return errRepeated
	}
	switch p, err := produce(); {
	case item.cancelled():
		return c.acknowledge()
	case err != nil:
		return err
	case c.job.Err() != nil: // the data may be incomplete, or an apology for the interruption
		return c.job.Err()
	default:
		return c.conclude("reply", p)
	}
}

// conclude acknowledges the open message with a write.
func (c *conversation) conclude(op string, p payload) error {
	if err := c.write(op, p); err != nil {
		return err
	}
	c.open = nil
	c.progress.Store(true)
	return nil
}

// acknowledge acknowledges the open message, if there is one, without a reply.
func (c *conversation) acknowledge() error {
	item, op := c.open, "interrupt"
	if item == nil {
		return nil
	}
	if item.cancelled() {
		op = "cancel"
	}
	err := c.closeDraft(op)
	c.open, c.unsaved = nil, c.position.After != item.Serial
	c.position = jobPosition{After: item.Serial}
	c.progress.Store(true)
	return err
}

func (c *conversation) giveUp() error {
	serial := c.open.Serial
	notice, _ := encodePayload(cmp.Or(c.open.Name, "message")+".failed", map[string]string{"question": serial})
	if err := c.closeDraft("interrupt"); err != nil {
		return err
	}
	if err := c.tolerate(c.conclude("fail", notice)); err != nil {
		return err
	}
	c.report(fmt.Errorf("the message %s was skipped after attempt %d", serial, c.maxAttempts))
	return c.acknowledge()
}

// forgetQuestion drops the state of a message that is no longer retained or selected.
func (c *conversation) forgetQuestion() error {
	err := c.closeDraft("interrupt")
	c.position = jobPosition{After: c.position.After}
	return err
}

func (c *conversation) closeDraft(op string) (err error) {
	if c.position.Draft != "" {
		err = c.tolerate(c.write(op, payload{}))
	}
	c.position.Draft = ""
	return err
}

// tolerate keeps a notice that is refused, for example by a hook, from blocking the channel.
func (c *conversation) tolerate(err error) error {
	if !isRefusal(err) {
		return err
	}
	c.report(fmt.Errorf("the user was not notified: %w", err))
	return nil
}

func (c *conversation) report(err error) {
	c.cluster.report(&MessageError{Channel: c.assignment.Channel, Err: err})
}

// write records the position.
func (c *conversation) write(op string, p payload) error {
	result, err := c.send(&write{Op: op, Position: c.position, payload: p})
	if err != nil {
		return err
	}
	if result.deferred {
		return errDeferred
	}
	if result.Gap {
		c.report(errGap)
	}
	c.position, c.unsaved, c.saveAt = result.Position, false, time.Now().Add(saveInterval)
	return nil
}

// send orders the job's writes.
func (c *conversation) send(w *write) (written, error) {
	if !c.assignment.Receipts {
		return written{}, fmt.Errorf("%w: reading and publishing in a job need Innkeeper 0.7 or later on every node; upgrade them", errors.ErrUnsupported)
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.unknown != nil {
		return written{}, c.unknown
	}
	c.used.Store(true)
	w.Token = c.assignment.Token
	c.blocked.Store(c.recorded)
	result, err := c.cluster.write(c.writable, w)
	if !isRefusal(err) {
		c.unknown = err
	}
	c.recorded = c.recorded || err == nil && !result.deferred && w.Op != "open" && w.Op != "publish"
	c.blocked.Store(c.recorded && c.unknown != nil)
	return result, err
}

// close records how far the handler has come, and returns the result by which the job is judged. An iterator cannot tell a break from a
// failure, so the last message is settled only here.
func (c *conversation) close(job *Job, result error) error {
	if !c.mu.TryLock() {
		return result // the handler has left its loop running on another goroutine
	}
	defer c.mu.Unlock()
	cause := context.Cause(c.job)
	outcome, _ := judge(job, cause, result)
	unfinished := cause == ErrVacated && c.inbox != nil && !c.inbox.drained()
	c.unsaved = c.unsaved || c.open != nil
	var err error
	switch {
	case c.open == nil:
	case c.open.cancelled() || cause == nil && outcome == finished:
		err = c.acknowledge()
		if outcome == failed { // the handler has let the cancellation propagate
			result = ErrInterrupted
		}
	case cause != nil && cause != ErrFinalRunTimeout || outcome == released:
		c.position.Attempts--
		unfinished = true
	case c.position.Attempts >= c.maxAttempts:
		err = c.giveUp()
	}
	if err == nil && cause == ErrVacated {
		err = c.closeDraft("interrupt")
	}
	if err == nil && c.unsaved {
		err = c.write("save", payload{})
	}
	if err == nil && unfinished {
		err = ErrInterrupted
	}
	return cmp.Or(result, err)
}
