package main

import (
	"testing"
	"time"
)

func TestProbeSummaryCountsUndeliveredMessages(t *testing.T) {
	var p stormProbes
	at := func(n int) time.Time { return time.Unix(int64(n), 0) }
	for n := range 300 { // message n takes n ms, and 100 to 104 are lost
		p.scheduled, p.latency = append(p.scheduled, at(n)), append(p.latency, time.Duration(n)*time.Millisecond)
	}
	clear(p.latency[100:105])
	want := probeSummary{sent: 105, undelivered: 5, p50: 154 * time.Millisecond, p99: 203 * time.Millisecond, max: 204 * time.Millisecond}
	if got := p.summary(at(100), at(205)); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestCrowdCountsEachReattachedClientOnce(t *testing.T) {
	s := &stormCrowd{Clients: 4}
	for range s.Clients {
		s.attached(1, false)
	}
	s.attached(2, true)
	s.attached(3, true) // the same client again
	if got := s.snapshot(); got.Reattached != 1 || got.ResumedTLS != 1 || !got.Half.IsZero() {
		t.Errorf("after one client: %+v", got)
	}
	s.attached(2, false)
	if got := s.snapshot(); got.Reattached != 2 || got.ResumedTLS != 1 || got.Half.IsZero() {
		t.Errorf("after two clients: %+v", got)
	}
}
