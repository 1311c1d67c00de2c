package gateway

import (
	"testing"
	"time"
)

func TestLeaseIsExpectedBackForAWhile(t *testing.T) {
	var l lobby
	lost := time.Now()
	l.hold(lost)
	for after, want := range map[time.Duration]bool{0: false, leaseExpectedWithin: false, leaseExpectedWithin + 1: true} {
		if got := l.overdue(lost.Add(after)); got != want {
			t.Errorf("%v after the loss: overdue is %v", after, got)
		}
	}
	if l.release(); l.overdue(lost.Add(time.Hour)) {
		t.Error("overdue with a lease")
	}
}

func TestLobbyIsBounded(t *testing.T) {
	l := lobby{waiting: lobbyCapacity - 1}
	l.hold(time.Now())
	defer l.release()
	for range 2 { // leaving frees the place
		_, leave, ok := l.join(time.Now())
		if !ok {
			t.Fatal("the last place is not available")
		}
		if _, _, ok := l.join(time.Now()); ok {
			t.Error("joined a full lobby")
		}
		leave()
	}
}
