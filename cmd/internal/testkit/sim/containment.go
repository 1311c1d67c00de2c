package sim

import (
	"context"
	"time"

	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/cmd/internal/testkit/writers"
)

const (
	writersIP      = "10.4.0.1"
	writerChannels = 12
	// historyWait bounds one attempt to read the history of all channels.
	historyWait = 15 * time.Second
)

// startWriters starts the G10 workload if the nodes store messages.
func (s *Sim) startWriters() {
	if !s.Options.Persist {
		return
	}
	cfg := writers.Config{
		Endpoint: client.Endpoint{HTTP: httpClient(s.Net.Host(writersIP), true), Key: Key}, Channels: writerChannels, Every: time.Second,
	}
	for i, addr := range s.Addresses() {
		cfg.Nodes = append(cfg.Nodes, writers.Node{Name: s.Nodes()[i].name(), Addr: addr})
	}
	s.writers = writers.Start(s.ctx, cfg)
}

// stopWriters ends the workload once the cluster is healthy and every channel has accepted another publish.
func (s *Sim) stopWriters() {
	if s.writers == nil {
		return
	}
	s.awaitHealthy()
	since := time.Now()
	s.writers.Burst()
	if !await(settleWait, 250*time.Millisecond, func() bool { return s.writers.Accepting(since) }) {
		s.fail("some channels accept no publishes %v after the cluster became healthy", settleWait)
	}
	s.writers.Stop()
}

// audit checks G10 and adds its observations to h. It reads the history from the running cluster, again after a power loss has
// emptied all memory, and once more without each of the absent nodes, which shows that the remaining copies are complete.
func (s *Sim) audit(h *History, absent ...*Node) []Violation {
	if s.writers == nil {
		return nil
	}
	if s.unhealthy.Load() {
		h.Containment = s.writers.Observed()
		return h.Containment.Check() // history would be unreadable too, and trying takes long
	}
	reported := len(s.Failures())
	for _, c := range s.Clients() {
		c.Drop(false)
	}
	if s.dialects != nil {
		s.dialects.Stop()
	}
	s.readHistory("at the end")
	s.killAndRestart(s.Nodes(), func() {})
	s.readHistory("after a restart of all nodes")
	for _, n := range absent {
		s.Ready()
		time.Sleep(replicateWait)
		s.note("node %d is killed", n.Index)
		n.Kill(false)
		s.readHistory("without " + n.name())
		s.up(n)
	}
	final := s.rec.History()
	h.Containment, h.Notes, h.NodeLog = s.writers.Observed(), final.Notes, final.NodeLog
	return append(h.Containment.Check(), s.Failures()[reported:]...)
}

// readHistory reads all channels of the workload through any ready node.
func (s *Sim) readHistory(name string) {
	var err error
	if !await(recoverWait, 500*time.Millisecond, func() bool {
		for i, n := range s.Nodes() {
			if n.Ready() {
				ctx, cancel := context.WithTimeout(s.ctx, historyWait)
				defer cancel()
				err = s.writers.ReadHistory(ctx, s.Addresses()[i], name)
				return err == nil
			}
		}
		return false
	}) {
		s.fail("history cannot be read %s for %v: %v", name, recoverWait, err)
		s.diagnose("")
	}
}

// Contain plays node faults under the G10 workload alone and checks G10. Options.Persist and Options.Hasty must be set.
func (s *Sim) Contain(faults ...Fault) (*History, []Violation) {
	s.underWriters(func() { s.injectNodeFaults(faults) })
	h, found := s.rec.History(), s.Failures()
	return h, append(found, s.audit(h, s.Nodes()...)...)
}

// Withstand is Contain without the restarts that follow the faults.
func (s *Sim) Withstand(faults ...Fault) (*History, []Violation) {
	return s.Observe(func() { s.injectNodeFaults(faults) })
}

// Observe runs a script under the G10 workload alone, and checks G10.
func (s *Sim) Observe(script func()) (*History, []Violation) {
	s.underWriters(script)
	s.readHistory("at the end")
	h := s.rec.History()
	h.Containment = s.writers.Observed()
	return h, append(h.Containment.Check(), s.Failures()...)
}

func (s *Sim) underWriters(script func()) {
	if !s.Ready() {
		s.fail("the new cluster does not get ready")
	}
	s.startWriters()
	time.Sleep(replicateWait)
	script()
	s.stopWriters()
}

func (s *Sim) injectNodeFaults(faults []Fault) {
	for _, f := range faults {
		s.injectNodeFault(f)
	}
}

func (t *Tally) countContainment(c *checker.Containment, schedule Schedule) {
	if c == nil {
		return
	}
	for _, f := range schedule {
		if f.Kind == Faulty {
			t.NodeFaults++
		}
	}
	for _, p := range c.Publishes {
		if !p.Acked.IsZero() {
			t.Stored++
		}
	}
	for _, f := range c.Faults {
		if f.ResumeWithin > 0 {
			t.LongestOutage = max(t.LongestOutage, c.LongestOutage(f))
		}
	}
}
