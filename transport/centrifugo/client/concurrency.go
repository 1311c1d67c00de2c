package client

import (
	"slices"
	"sync/atomic"

	"innkeeper/transport/gateway"
)

// maxConcurrency bounds client.concurrency.
const maxConcurrency = 1024

// task is a command that waits for a proxy or for a channel's owner.
type task struct {
	// channel, if set, orders the task: it finishes after the earlier tasks for that channel.
	channel    string
	subscribes bool
	// work may run beside later commands, so it must not change the session. finish may be nil; the read loop calls it.
	work func() (finish func())

	finish func()
	queued chan struct{} // closed once the task is in tasks.done
}

// tasks are the commands of one connection that run concurrently. A nil *tasks has none.
type tasks struct {
	running []*task // in the order of their commands; owned by the read loop
	done    chan *task
	// attended means that a handler is running which calls leave when it returns, or that a call of leave is scheduled.
	attended atomic.Bool
}

// run executes a task. With client.concurrency it returns early, unless that many tasks are already running.
func (x exchange) run(t *task) {
	if t.channel == "" && gateway.IsClosed(x.conn) { // the remaining reads of one frame could produce gigabytes
		return
	}
	if x.tasks == nil && x.settings.Client.Concurrency <= 1 {
		if finish := t.work(); finish != nil {
			finish()
		}
		return
	}
	if x.tasks == nil {
		x.tasks = &tasks{done: make(chan *task, min(x.settings.Client.Concurrency, maxConcurrency))}
		x.tasks.enter()
	}
	ts, conn := x.tasks, x.conn
	for len(ts.running) == cap(ts.done) {
		ts.finishNext()
	}
	var previous chan struct{}
	for _, earlier := range ts.running {
		if t.channel != "" && earlier.channel == t.channel {
			previous = earlier.queued
		}
	}
	t.queued, ts.running = make(chan struct{}), append(ts.running, t)
	go func() {
		if t.finish = t.work(); previous != nil {
			<-previous
		}
		ts.done <- t
		close(t.queued)
		if ts.attended.CompareAndSwap(false, true) {
			conn.DoLater(ts.leave)
		}
	}()
}

// finishNext waits for one task and finishes it. The read loop must do this itself while it waits, because it blocks Conn.Do.
func (ts *tasks) finishNext() {
	t := <-ts.done
	i := slices.Index(ts.running, t)
	if ts.running = slices.Delete(ts.running, i, i+1); t.finish != nil {
		t.finish()
	}
}

// enter is called by handlers that may start or await tasks.
func (ts *tasks) enter() {
	if ts != nil {
		ts.attended.Store(true)
	}
}

// leave finishes the tasks that are done.
func (ts *tasks) leave() {
	if ts == nil {
		return
	}
	for ts.attended.Store(false); len(ts.done) > 0; {
		ts.finishNext()
	}
}

// await finishes tasks until none of the running ones matches.
func (ts *tasks) await(matches func(*task) bool) {
	for ts != nil && slices.ContainsFunc(ts.running, matches) {
		ts.finishNext()
	}
}

// awaitChannel makes the tasks for a channel take effect before the current command.
func (ts *tasks) awaitChannel(channel string) {
	ts.await(func(t *task) bool { return t.channel == channel && channel != "" })
}

// subscribing counts the subscribes that wait for a proxy.
func (ts *tasks) subscribing() (n int) {
	if ts == nil {
		return 0
	}
	for _, t := range ts.running {
		if t.subscribes {
			n++
		}
	}
	return n
}

// discard waits for the running tasks of a closed connection.
func (ts *tasks) discard() {
	if ts == nil {
		return
	}
	ts.enter()
	for range ts.running {
		<-ts.done
	}
	ts.running = nil
}
