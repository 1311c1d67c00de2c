package diskhealth

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	sharedtick "innkeeper/actor/std/tick"
)

const (
	// reportEvery is the interval between reports to the other nodes, and between the quorum checks of a suspended node.
	reportEvery = time.Second
	// In a quorum check, a peer has a third of this node's write latency to complete its test write, but at most checkTimeoutMax.
	checkTimeoutMax = 2 * time.Second
	// transferTimeout bounds a leadership transfer by a cordoned node.
	transferTimeout = 2 * time.Second
	// joinDelay leaves time for two reports that ask for a cordon.
	joinDelay = evacuateAfter + reportEvery + 2*tick
)

// AskFunc has another node's [Monitor.Answer] called.
type AskFunc func(ctx context.Context, node string, request []byte) ([]byte, error)

// Cluster is what a Monitor reads and controls. Methods without a context must not wait for the disk.
type Cluster interface {
	// Members lists the alive members in a stable order, and Voters the Raft voters. Either may include this node.
	Members() []string
	Voters() []string
	HasLeader() bool
	// HoldsSoleCopy reports whether this node is in sync for a partition for which none of the given nodes is.
	HoldsSoleCopy(others []string) bool

	// Abdicate ends this node's leadership, if it leads, without using its disk, and keeps it from being elected until Reinstate.
	Abdicate(successors []string)
	Reinstate()
	// TransferLeadership is the orderly handover to a voter. It does nothing on a follower.
	TransferLeadership(ctx context.Context, to string)
	// Suspend gives up the lease and the membership. Rejoin then restarts the node under a new boot id.
	Suspend(ctx context.Context, reason string)
	Rejoin()
	// Cordon replaces the set of nodes that must not own or replicate partitions.
	Cordon(nodes []string)
}

// Config is what a Monitor is made of. All fields but Impairments are required.
type Config struct {
	Node    string
	Cluster Cluster
	Ask     AskFunc
	Tracker *Tracker
	History *History
	// Space must not wait for the disk.
	Space func() Space
	// Probe makes a small synced write to each store. It returns when they have completed or ctx ends.
	Probe  func(ctx context.Context) error
	Logger *slog.Logger
	// Impairments are polled at every tick, and must not block.
	Impairments []func() Impairment
}

// Status is the state of this node's disk.
type Status struct {
	Condition Condition
	Suspended bool   // the node has left the cluster
	Hung      bool   // it is suspended, and a write is still pending
	Reason    string // why the node is suspended or cordoned, with the remedy; empty while it is in service
	Impaired  string // like Reason, but for a cordon that an Impairment has caused
}

// Stats are counters for the metrics. They cover all boots of the process.
type Stats struct {
	Handovers uint64
	Writes    uint64
	WriteTime time.Duration
}

// Monitor watches the disk for one boot of a node.
type Monitor struct {
	cfg       Config
	created   time.Time
	mayJoin   atomic.Bool
	suspended chan struct{}
	prober    prober
	reports   reports
	status    atomic.Pointer[Status]
	results   chan round // capacity 1
	tasks     sync.WaitGroup

	// Owned by Run.
	detector    detector
	policy      policy
	checks      checks
	healthy     []string // nodes that passed the latest check
	report      message  // for the other nodes
	exchanging  bool
	exchanged   time.Time // when the latest exchange began
	announced   message   // in that exchange
	reportUntil time.Time
}

// round is the result of one exchange with all other nodes.
type round struct {
	probed    bool
	responses map[string]Condition
}

// New returns a monitor that reports a healthy disk until Run finds otherwise.
func New(cfg Config) *Monitor {
	m := &Monitor{
		cfg: cfg, created: time.Now(), suspended: make(chan struct{}),
		prober: prober{wake: make(chan struct{}, 1)}, results: make(chan round, 1),
		reports: reports{cluster: cfg.Cluster, byNode: map[string]message{}, received: map[string]time.Time{}},
	}
	m.status.Store(&Status{})
	if cfg.History.handoverCount() > 0 {
		m.reportUntil = time.Now().Add(reportTTL) // replaces the reports of the previous boot
	}
	return m
}

// Status returns the state as of the latest tick.
func (m *Monitor) Status() Status { return *m.status.Load() }

// Suspended is closed when the node is suspended.
func (m *Monitor) Suspended() <-chan struct{} { return m.suspended }

// Stats returns the counters.
func (m *Monitor) Stats() Stats {
	s := Stats{Handovers: m.cfg.History.handoverCount()}
	s.Writes, s.WriteTime = m.cfg.Tracker.totals()
	return s
}

// ConditionOf returns the condition of any node's disk. It is OK for a node that has reported no problem recently.
func (m *Monitor) ConditionOf(node string) Condition {
	report, _ := m.reports.of(node)
	return report.condition
}

// MayJoin is false during the first seconds of a node that starts on a full disk, so that it is cordoned before it is given
// partitions whose messages it could not fetch. Once true, it stays true.
func (m *Monitor) MayJoin() bool {
	if !m.mayJoin.Load() && (!m.cfg.Space().Full || len(m.cfg.Cluster.Voters()) < 2 || time.Since(m.created) >= joinDelay) {
		m.mayJoin.Store(true)
	}
	return m.mayJoin.Load()
}

// Answer handles a request from another node's monitor.
func (m *Monitor) Answer(ctx context.Context, from string, body []byte) ([]byte, error) {
	request, err := decodeMessage(body)
	if err != nil {
		return nil, err
	}
	m.reports.set(from, request)
	if request.probe {
		select {
		case <-m.prober.request():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return message{condition: m.Status().Condition}.encode(), nil
}

// Run watches the disk until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	defer m.tasks.Wait()
	m.tasks.Go(func() { m.prober.run(ctx, m.cfg.Probe) })
	ticker := sharedtick.Every(tick)
	ticks := ticker.Next()
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-m.results:
			m.finishRound(r)
		case <-ticks:
			ticks = ticker.Next()
			m.step(ctx)
		}
	}
}

func (m *Monitor) step(ctx context.Context) {
	s := m.cfg.Tracker.sample()
	s.space = m.cfg.Space()
	r := m.detector.observe(s)
	was := m.policy.stage
	if was < suspended && r.condition.responsive() {
		m.checks = checks{}
	}
	if r.condition >= Stalled {
		m.checks.leaderless = 0 // Raft learns of no leader while it waits for the disk
	}
	now := m.policy.next(r, m.checks)
	m.publish(r)
	if now != was {
		m.enter(ctx, now, r)
	}
	if now == suspended || r.latency >= slowWrite || s.bulk >= slowWrite {
		m.prober.request() // an idle disk would show neither a problem nor its end
	}
	m.startRound(ctx, r)
}

// publish updates the status and the set of cordoned nodes.
func (m *Monitor) publish(r reading) {
	was, now := m.Status(), Status{Condition: r.condition, Suspended: m.policy.stage >= suspended}
	now.Hung = now.Suspended && r.condition >= Stalled
	if now.Suspended && r.condition.responsive() {
		now.Condition = m.policy.cause // until the hold-down time has passed
	}
	m.report = message{condition: now.Condition, probe: !now.Condition.responsive(), evacuate: r.evacuate, impairment: worstImpairment(m.cfg.Impairments)}
	cordoned := m.reports.set(m.cfg.Node, m.report)
	switch {
	case now.Suspended:
		now.Reason = "the disk of this node " + m.policy.cause.problem() + "; the node has left the cluster and rejoins automatically when the disk recovers"
	case cordoned && !r.evacuate:
		now.Impaired = "this node " + m.report.impairment.Problem + "; other nodes serve its partitions until it has recovered"
	case cordoned:
		now.Reason = "the disk of this node " + now.Condition.problem() + "; other nodes serve its partitions until 10% of the disk, or 10 GB, is free"
	}
	if now != was {
		m.status.Store(&now)
		m.logChange(was, now, r.latency)
	}
}

func (m *Monitor) logChange(was, now Status, latency time.Duration) {
	log := m.cfg.Logger.With("condition", now.Condition.String(), "write_latency", latency.Round(time.Millisecond))
	switch {
	case now.Reason != "" && (was.Reason == "" || now.Suspended != was.Suspended):
		m.cfg.History.noteHandover()
		log.Error("node taken out of service", "reason", now.Reason)
	case now.Reason != "" && now.Reason != was.Reason:
		log.Warn("node remains out of service", "reason", now.Reason)
	case now.Impaired != "" && was.Impaired == "":
		m.cfg.Logger.Error("node taken out of service", "reason", now.Impaired)
	case now.Reason+now.Impaired == "" && was.Reason+was.Impaired != "":
		log.Info("node takes partitions again")
	case now.Reason == "" && was.Condition.responsive() && !now.Condition.responsive():
		log.Warn("disk is not responding in time; the node hands over its work if this lasts and most other disks are healthy")
	}
}

// enter carries out a change of stage.
func (m *Monitor) enter(ctx context.Context, now stage, r reading) {
	switch now {
	case serving:
		m.cfg.Cluster.Reinstate()
	case abdicated:
		m.cfg.Cluster.Abdicate(m.healthy)
	case suspended:
		close(m.suspended)
		m.policy.holdDown = m.cfg.History.nextHoldDown(time.Now())
		m.cfg.Cluster.Abdicate(m.healthy)
		reason := "its disk " + r.condition.problem()
		m.tasks.Go(func() { m.cfg.Cluster.Suspend(ctx, reason) })
	case rejoining:
		if m.policy.goodFor >= m.policy.holdDown {
			m.cfg.Logger.Info("disk recovered; rejoining the cluster", "healthy_for", m.policy.goodFor)
		} else {
			m.cfg.Logger.Warn("rejoining the cluster before the disk has recovered, because the other nodes have elected no leader")
		}
		m.cfg.History.noteRejoin(time.Now())
		m.cfg.Cluster.Rejoin()
	}
}

// startRound reports this node's condition to the others if that is due. While the disk is unresponsive, the report also asks for
// a test write, which makes the round a quorum check.
func (m *Monitor) startRound(ctx context.Context, r reading) {
	now, status := time.Now(), m.Status()
	if status.Condition != OK || m.report.impairment.Problem != "" {
		m.reportUntil = now.Add(reportTTL)
	}
	request := m.report
	deciding := request.probe && !status.Suspended
	due := deciding || request != m.announced || now.Before(m.reportUntil) && now.Sub(m.exchanged) >= reportEvery
	if m.exchanging || !due {
		return
	}
	timeout := reportEvery
	if deciding {
		timeout = min(r.latency/3, checkTimeoutMax)
	}
	voters := m.cfg.Cluster.Voters()
	nodes := slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.cfg.Cluster.Members(), voters))))
	nodes = slices.DeleteFunc(nodes, func(node string) bool { return node == m.cfg.Node })
	transfer := status.Reason+status.Impaired != "" && !status.Suspended
	m.exchanging, m.exchanged, m.announced = true, now, request
	m.tasks.Go(func() {
		asking, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		responses := exchange(asking, m.cfg.Ask, nodes, request)
		if transfer {
			m.transferLeadership(ctx, voters, responses)
		}
		m.results <- round{request.probe, responses}
	})
}

// transferLeadership moves leadership away from a cordoned node, whose Raft log may be the next to run out of space.
func (m *Monitor) transferLeadership(ctx context.Context, voters []string, responses map[string]Condition) {
	members := m.cfg.Cluster.Members()
	for _, node := range voters {
		report, _ := m.reports.of(node)
		if c, ok := responses[node]; ok && c == OK && report.impairment.Problem == "" && slices.Contains(members, node) {
			ctx, cancel := context.WithTimeout(ctx, transferTimeout)
			m.cfg.Cluster.TransferLeadership(ctx, node)
			cancel()
			return
		}
	}
}

func (m *Monitor) finishRound(r round) {
	m.exchanging = false
	if !r.probed {
		return
	}
	m.healthy = nil
	for node, c := range r.responses {
		if c.responsive() {
			m.healthy = append(m.healthy, node)
		}
	}
	slices.Sort(m.healthy)
	voters, votes := m.cfg.Cluster.Voters(), 0
	for _, node := range voters {
		if slices.Contains(m.healthy, node) {
			votes++
		}
	}
	m.checks.record(2*votes > len(voters), m.cfg.Cluster.HasLeader())
	m.checks.soleCopy = m.cfg.Cluster.HoldsSoleCopy(m.healthy)
}
