package memnet

import (
	"testing"
	"time"
)

func TestNextRetransmissionArrivesAfterLossEnds(t *testing.T) {
	const latency = 10 * time.Millisecond
	// A segment is retransmitted 0.2, 0.6, 1.4 and 3 seconds after it was sent.
	for lossLasts, want := range map[time.Duration]time.Duration{
		100 * time.Millisecond: 200 * time.Millisecond,
		time.Second:            1400 * time.Millisecond,
		2 * time.Second:        3 * time.Second,
	} {
		bubble(t, func(t *testing.T, n *Network) {
			n.DefaultDelay(latency, 0)
			a, b := pair(t, n)
			n.LoseSegments(ipA, ipB, 0.999999)
			began := time.Now()
			mustWrite(t, a, "first")
			mustWrite(t, a, "second")
			mustWrite(t, b, "reply")
			time.Sleep(lossLasts)
			n.LoseSegments(ipA, ipB, 0)
			mustWrite(t, a, "third")
			mustRead(t, b, "firstsecondthird")
			mustRead(t, a, "reply")
			if took := time.Since(began); took != want+latency {
				t.Errorf("after %v of loss, the segments took %v, want %v", lossLasts, took, want+latency)
			}
		})
	}
}
