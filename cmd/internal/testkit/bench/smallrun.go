package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"innkeeper/cmd/internal/load"
)

// smallRun is a few subscribers on each of many channels, and a publisher on each node.
type smallRun struct {
	channels, each int
	subs, pubs     crowd
	received       load.Counters // those of a channel are neighbours
	took           atomic.Pointer[load.Latencies]
	began          time.Time
	sent           int
	sentBytes      int64 // of message data
}

func startSmall(ctx context.Context, b *broker, channels, each int) (_ *smallRun, err error) {
	r := &smallRun{channels: channels, each: each, received: load.NewCounters(channels * each), began: time.Now()}
	r.took.Store(new(load.Latencies))
	if r.subs, err = b.open(ctx, channels*each, func(i int) string { return r.name(i / each) }, r.heard); err != nil {
		return nil, err
	}
	if r.pubs, err = b.open(ctx, 3, func(int) string { return "" }, func(int, []byte) {}); err != nil {
		r.subs.close()
		return nil, err
	}
	return r, nil
}

func (r *smallRun) name(ch int) string { return fmt.Sprintf("bench:small-%d-%d", r.each, ch) }

// heard counts a message and how long it took. Its data begins with the time at which it was sent.
func (r *smallRun) heard(i int, payload []byte) {
	if _, data, ok := bytes.Cut(payload, []byte("sent@")); ok {
		at, _, _ := bytes.Cut(data, []byte(" "))
		if ns, err := strconv.ParseInt(string(at), 10, 64); err == nil {
			r.took.Load().Add(time.Since(r.began) - time.Duration(ns))
		}
	}
	r.received.Add(i)
}

// publish sends the next message. The publisher changes from round to round: near a channel's owner and far from it.
func (r *smallRun) publish() error {
	ch, round := r.sent%r.channels, r.sent/r.channels
	r.sent++
	data := fmt.Sprintf("sent@%d %s", time.Since(r.began), payload)
	r.sentBytes += int64(len(data))
	return r.pubs[(ch+round)%len(r.pubs)].Publish(r.name(ch), data)
}

// latencies returns p50 and p99 in milliseconds.
func (r *smallRun) latencies() []float64 {
	took := r.took.Load()
	return []float64{millis(took.Quantile(0.5)), millis(took.Quantile(0.99))}
}

func (r *smallRun) broken() error { return errors.Join(r.pubs.ended(), r.subs.ended()) }

func (r *smallRun) close() { r.pubs.close(); r.subs.close() }

// paced publishes n messages evenly, so many a second. n is a multiple of the number of channels.
func (r *smallRun) paced(ctx context.Context, n, rate int) error {
	start := time.Now()
	for i := range n {
		time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second / time.Duration(rate))))
		if err := r.publish(); err != nil {
			return err
		}
	}
	return r.received.Await(ctx, int64(r.sent/r.channels), r.broken)
}

// oneByOne publishes each message when the one before was heard and a moment has passed.
func (r *smallRun) oneByOne(ctx context.Context, n int) error {
	for range n {
		ch := r.sent % r.channels
		if err := r.publish(); err != nil {
			return err
		}
		if err := r.received[ch*r.each:][:r.each].Await(ctx, int64((r.sent-1)/r.channels+1), r.broken); err != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

// closedLoop publishes as fast as the slowest subscriber of each channel allows.
func (r *smallRun) closedLoop(ctx context.Context, rounds, window int) error {
	for range rounds * r.channels {
		ch, round := r.sent%r.channels, r.sent/r.channels
		if err := r.received[r.each*ch:][:r.each].Await(ctx, int64(round-window+1), r.broken); err != nil {
			return err
		}
		if err := r.publish(); err != nil {
			return err
		}
	}
	return r.received.Await(ctx, int64(r.sent/r.channels), r.broken)
}
