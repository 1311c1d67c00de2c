package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/cmd/internal/testkit/faultfs"
)

// NodeFault is a fault that leaves a node running, or lets it return, in a bad state. G10 promises that it stays on that node.
type NodeFault string

// The node faults. The comments name the fields of Fault that each one uses besides Node, Leader, Follower and For.
const (
	ClockOffset NodeFault = "clock-offset" // the node restarts with its clock off by Offset, then the others restart in turn
	ClockStep   NodeFault = "clock-step"   // the clock of the running node steps by Offset, and back
	DiskSlow    NodeFault = "slow"         // every sync takes Delay
	DiskHang    NodeFault = "hang"         // no write returns
	DiskLow     NodeFault = "low-space"    // 1% of the disk is free
	DiskFull    NodeFault = "full"         // writes fail with ENOSPC
	BitFlip     NodeFault = "flip"         // bits of File flip, while the node runs or, if Stopped, while it is down
	Truncation  NodeFault = "truncate"     // File is cut short while the node is down
	Restore     NodeFault = "restore"      // the node is killed and returns with a copy of its disk that is For old
	RestoreAll  NodeFault = "restore-all"  // the same, but all nodes are killed
	PowerLoss   NodeFault = "power-loss"   // all nodes lose power Delay after the writers have published
)

// LoseZone takes down the zone of the node, or its region if there are regions, in the way that Loss names and Delay after the writers
// have published.
const LoseZone NodeFault = "lose-zone"

// PartialCut is a partial network partition of a Shape. Peer selects one of the other nodes, and For counts from the end of the repair.
const PartialCut NodeFault = "partial-cut"

// TopologyFaults involve several nodes, or take long. Schedules include them only when they are named.
var TopologyFaults = []NodeFault{LoseZone, PartialCut, OneWayCut, Stall, ResyncHang, ResyncCrash, ResyncPowerLoss, PublishBurst, ReadStorm, SlowSubscriber, InterruptedTransfer}

// NodeFaults lists the faults of single nodes.
var NodeFaults = []NodeFault{
	ClockOffset, ClockStep, DiskSlow, DiskHang, DiskLow, DiskFull, BitFlip, Truncation, Restore, RestoreAll, PowerLoss,
}

const (
	// recoverWait is how long the cluster may take to become healthy after a fault.
	recoverWait = 90 * time.Second
	// restartDelay is how long the supervisor waits before it restarts a process that has exited.
	restartDelay = 2 * time.Second
	// replicateWait lets partitions regain their in-sync replicas after nodes have started.
	replicateWait = 5 * time.Second
)

// injectNodeFault waits until the cluster is healthy, applies one node fault, and waits until the node has recovered.
func (s *Sim) injectNodeFault(f Fault) {
	s.resetClocks()
	if slices.Contains(TopologyFaults, f.Name) {
		await(recoverWait, time.Second, s.allLinksDirect) // they could disturb a relay that an earlier fault has left in use
	}
	if !s.awaitHealthy() {
		return
	}
	n := s.Nodes()[f.Node]
	if f.Leader {
		n = cmp.Or(s.Leader(), n)
	} else if f.Follower && n == s.Leader() {
		n = s.Nodes()[(n.Index+1)%s.Options.Nodes]
	}
	s.note("%s on node %d (leader: %v)", f.describeNodeFault(), n.Index, n == s.Leader())
	n.ill.Store(true)
	defer n.ill.Store(false)
	switch f.Name {
	case ClockOffset:
		s.restartWithOffset(n, f)
	case RestoreAll:
		s.restoreDisk(n, s.Nodes(), f.For)
	case PartialCut:
		s.cutPartially(n, f)
	case OneWayCut:
		s.cutOneWay(n, f)
	case PublishBurst, ReadStorm, SlowSubscriber:
		s.injectOverload(n, f)
	case LoseZone:
		s.loseDomain(n, f)
	case InterruptedTransfer:
		s.interruptTransfers(f)
	case Stall:
		s.stallRepeatedly(n, f)
	case ResyncHang, ResyncCrash, ResyncPowerLoss:
		s.injectDuringResync(n, f)
	case PowerLoss:
		s.writers.Burst()
		time.Sleep(f.Delay)
		s.killAndRestart(s.Nodes(), func() {})
	default:
		defer s.writers.BeginFault(n.name(), string(f.Name), f.Name.resumeLimit())()
		s.injectOnOneNode(n, f)
	}
	s.awaitRecovery(n)
}

// injectOnOneNode applies the faults during which all other nodes keep running.
func (s *Sim) injectOnOneNode(n *Node, f Fault) {
	switch f.Name {
	case ClockStep:
		n.clockSkew.Store(int64(f.Offset))
		s.supervise(n, f.For)
		s.resetClocks()
	case DiskSlow:
		s.degradeDisk(n, diskCondition{syncDelay: f.Delay}, faultfs.Capacity, f.For)
	case DiskHang:
		s.degradeDisk(n, diskCondition{hungUntil: time.Now().Add(f.For)}, faultfs.Capacity, f.For)
	case DiskLow:
		s.degradeDisk(n, diskCondition{}, faultfs.Capacity/100, f.For)
	case DiskFull:
		s.degradeDisk(n, diskCondition{full: true}, 0, f.For)
	case BitFlip, Truncation:
		s.corrupt(n, f)
	case Restore:
		s.restoreDisk(n, []*Node{n}, f.For)
	default:
		s.fail("unknown node fault %q", f.Name)
	}
}

// destroysData reports whether the fault can destroy the node's copy of acknowledged messages.
func (f NodeFault) destroysData() bool {
	return slices.Contains([]NodeFault{BitFlip, Truncation, Restore, RestoreAll}, f)
}

// resumeLimit is how long channels may be unavailable during the fault, or zero if there is no such promise.
func (f NodeFault) resumeLimit() time.Duration {
	if slices.Contains([]NodeFault{ClockStep, DiskHang, DiskLow, DiskFull}, f) {
		return checker.ResumeLimit
	}
	return 0
}

func (s *Sim) resetClocks() {
	for _, n := range s.Nodes() {
		if n.clockSkew.Swap(0) != 0 {
			s.note("the clock of node %d is corrected", n.Index)
		}
	}
}

// restartWithOffset leaves the clock wrong until the next node fault, so that it is also wrong during the crashes in between.
func (s *Sim) restartWithOffset(n *Node, f Fault) {
	nodes := s.Nodes()
	for i := range nodes {
		next := nodes[(n.Index+i)%len(nodes)]
		s.note("node %d stops gracefully", next.Index)
		next.Stop()
		if next == n {
			n.clockSkew.Store(int64(f.Offset))
		}
		s.up(next)
		s.awaitRecovery(next)
		time.Sleep(f.For / time.Duration(len(nodes)))
	}
}

func (s *Sim) degradeDisk(n *Node, c diskCondition, free uint64, d time.Duration) {
	n.condition.Store(&c)
	n.files.SetFree(free)
	s.supervise(n, d)
	n.condition.Store(&diskCondition{})
	n.files.SetFree(faultfs.Capacity)
	s.note("the disk of node %d works again", n.Index)
}

// restoreDisk copies the disk of n, waits for age, kills the given nodes, and restarts them with n on the copy.
func (s *Sim) restoreDisk(n *Node, killed []*Node, age time.Duration) {
	restore := n.copyDisk()
	time.Sleep(age)
	s.killAndRestart(killed, func() {
		s.note("node %d gets the copy of its disk", n.Index)
		restore()
	})
}

// killAndRestart cuts the power of nodes at the same instant, calls meanwhile, and starts them again.
func (s *Sim) killAndRestart(nodes []*Node, meanwhile func()) {
	var killing sync.WaitGroup
	for _, n := range nodes {
		s.note("node %d loses power", n.Index)
		killing.Go(func() { n.Kill(true) })
	}
	killing.Wait()
	meanwhile()
	time.Sleep(time.Second)
	for _, n := range nodes {
		s.up(n)
	}
}

// supervise waits for d and meanwhile restarts the node whenever its process has exited, as systemd or Kubernetes would.
func (s *Sim) supervise(n *Node, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(min(restartDelay, time.Until(end)))
		s.up(n)
	}
}

// awaitRecovery supervises the node until it is ready.
func (s *Sim) awaitRecovery(n *Node) {
	if !await(recoverWait, 250*time.Millisecond, func() bool {
		if !n.Up() {
			s.supervise(n, restartDelay)
		}
		return n.Ready()
	}) {
		s.unhealthy.Store(true)
		s.fail("node %d is not ready %v after the fault: %s", n.Index, recoverWait, n.whyNotReady())
		s.diagnose("")
	}
}

// awaitHealthy waits until the cluster has recovered completely, and reports whether it did.
func (s *Sim) awaitHealthy() bool {
	if s.unhealthy.Load() {
		return false
	}
	var err error
	if await(recoverWait, 250*time.Millisecond, func() bool {
		err = s.health()
		return err == nil
	}) {
		return true
	}
	s.unhealthy.Store(true)
	s.fail("the cluster is not healthy %v after the last fault: %v", recoverWait, err)
	s.diagnose("")
	return false
}

// health is nil if all nodes are ready, partitions are balanced and replicated, and each writer is served by its own node.
func (s *Sim) health() error {
	for _, n := range s.Nodes() {
		if !n.Ready() {
			return fmt.Errorf("%s: %s", n.name(), n.whyNotReady())
		}
	}
	if !s.Even() {
		return errors.New("the partitions are not balanced")
	}
	ctx, cancel := context.WithTimeout(s.ctx, readWait)
	defer cancel()
	for _, n := range s.Core() {
		if err := s.writers.Replicated(ctx, fmt.Sprintf("%s:%d", n.IP, adminPort)); err != nil {
			return err
		}
	}
	if !s.writers.Rebalance() {
		return errors.New("a writer is not served by its own node")
	}
	return nil
}
