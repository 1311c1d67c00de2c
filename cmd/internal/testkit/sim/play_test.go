//go:build integration

package sim

import (
	"testing"
	"time"
)

// A node that joins during a cut must never reach the isolated node. It could relay a lease renewal within milliseconds of its start,
// and the G9 check would then blame a node that was not isolated.
func TestCutOffIncludesJoiningNodes(t *testing.T) {
	t.Parallel()
	scenario(t, 7, Options{Nodes: 3, NoHooks: true}, func(s *Sim) (*History, []Violation) {
		if !s.Ready() {
			s.fail("the new cluster does not get ready")
		}
		isolated := s.Nodes()[0]
		healed := make(chan struct{})
		go func() {
			defer close(healed)
			s.cutOff(isolated, 3*time.Second)
		}()
		time.Sleep(time.Second + time.Millisecond)
		joined := s.Join()
		time.Sleep(time.Second)
		if n := s.Net.Sent(isolated.IP, joined.IP); n > 0 {
			s.fail("the isolated node sent %d bytes to the new node", n)
		}
		<-healed
		if !await(time.Minute, 100*time.Millisecond, func() bool { return s.Net.Sent(isolated.IP, joined.IP) > 0 }) {
			s.fail("the two nodes do not reach each other after the cut")
		}
		return s.rec.History(), s.Failures()
	})
}
