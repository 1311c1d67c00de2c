package sim

import (
	"time"

	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/cmd/internal/testkit/faultfs"
)

// These faults strike Delay after another node has rejoined, while partitions are moving to it and replicas are catching up.
const (
	ResyncHang      NodeFault = "resync-hang"       // like DiskHang
	ResyncCrash     NodeFault = "resync-crash"      // the node loses power, and returns after For
	ResyncPowerLoss NodeFault = "resync-power-loss" // like PowerLoss
)

// soleCopyLimit is how long after its return a node may keep the channels waiting of which it has the only copy.
const soleCopyLimit = 3 * checker.ResumeLimit

// injectDuringResync checks what G7 and G10 promise without full replication. No stored message is lost, and the other nodes keep their
// clients. Channels may wait for the faulty node, because it can have their only copy.
func (s *Sim) injectDuringResync(n *Node, f Fault) {
	other := s.Core()[(n.Index+1)%s.Options.Nodes]
	s.note("node %d is killed", other.Index)
	other.Kill(true)
	time.Sleep(replicateWait)
	s.up(other)
	if !await(recoverWait, time.Millisecond, other.Ready) {
		s.fail("node %d has not rejoined: %s", other.Index, other.whyNotReady())
	}
	time.Sleep(f.Delay)
	s.note("the fault begins (balanced: %v)", s.Even())
	if f.Name == ResyncPowerLoss {
		s.writers.Burst()
		s.killAndRestart(s.Nodes(), func() {})
		return
	}
	defer s.writers.BeginFault(n.name(), string(f.Name), f.For+soleCopyLimit)()
	if f.Name == ResyncHang {
		s.degradeDisk(n, diskCondition{hungUntil: time.Now().Add(f.For)}, faultfs.Capacity, f.For)
	} else {
		s.killAndRestart([]*Node{n}, func() { time.Sleep(f.For) })
	}
	s.awaitRecovery(n)
}
