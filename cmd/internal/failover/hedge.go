package failover

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"
)

const (
	// retryPause is the time between a failed attempt and the next one.
	retryPause = 200 * time.Millisecond
	// maxFailures is the number of failed attempts after which a hedged request gives up.
	maxFailures = 5
	// maxBodyBytes is above the largest request that a node accepts.
	maxBodyBytes = 32 << 20
	// maxResponseBytes bounds a response that Transport reads.
	maxResponseBytes = 64 << 20
)

// Hedge makes hedged requests: it calls try, and calls it again whenever an attempt fails or the interval passes. It returns the first
// success, or the last failure if too many attempts fail or ctx ends.
//
// Late attempts stay open. A load balancer that prefers the node with the fewest connections would otherwise choose a frozen node again.
func Hedge[T any](ctx context.Context, interval time.Duration, try func(ctx context.Context, attempt int) (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, next := make(chan result), time.After(0)
	var last result
	for attempts, failures := 0, 0; failures < maxFailures; {
		select {
		case <-next:
			attempt := attempts
			attempts, next = attempts+1, time.After(interval)
			wg.Go(func() {
				value, err := try(ctx, attempt)
				select {
				case results <- result{value, err}:
				case <-ctx.Done():
				}
			})
		case last = <-results:
			if last.err == nil {
				return last.value, nil
			}
			failures, next = failures+1, time.After(min(interval, retryPause))
		case <-ctx.Done():
			return last.value, ctx.Err()
		}
	}
	return last.value, last.err
}

// Transport hedges idempotent requests, and reads their responses completely. It is not for event streams. Requests need a deadline.
type Transport struct {
	Next     http.RoundTripper
	Interval time.Duration
}

var errUnavailable = errors.New("the node is unavailable")

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(in *http.Request) (*http.Response, error) {
	if in.Body != nil {
		defer in.Body.Close()
	}
	r, err := buffer(in, maxBodyBytes)
	if err != nil {
		return nil, err
	}
	if !r.idempotent {
		return t.Next.RoundTrip(r.clone(in.Context()))
	}
	response, err := Hedge(in.Context(), t.Interval, func(ctx context.Context, _ int) (*http.Response, error) {
		response, err := t.Next.RoundTrip(r.clone(ctx))
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
		complete := *response
		complete.Body = io.NopCloser(bytes.NewReader(body))
		if err == nil && unavailable(response) {
			err = errUnavailable
		}
		return &complete, err
	})
	if err != nil && !errors.Is(err, errUnavailable) {
		return nil, err
	}
	return response, nil
}
