//go:build integration

package sim

import (
	"testing"
	"time"
)

func TestInterruptedTransfers(t *testing.T) {
	t.Parallel()
	for i, delay := range []time.Duration{0, 3 * time.Millisecond} {
		scenario(t, uint64(max(*oneSeed, 0))+uint64(i), Options{Persist: true, Hasty: true, NoHooks: true}, func(s *Sim) (*History, []Violation) {
			return s.Withstand(Fault{Name: InterruptedTransfer, Peer: i, For: 6 * time.Second, Delay: delay})
		})
	}
}
