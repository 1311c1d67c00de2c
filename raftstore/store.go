package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/actor/std/wakeup"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/internal/leadership"
	"innkeeper/raftstore/internal/observe"
	"innkeeper/raftstore/internal/raftnet"
	"innkeeper/raftstore/internal/votes"
)

// Keys of the stable store that are ours. Raft's own start with capital letters.
var (
	keyObserver = []byte("innkeeper.note")    // the note of the TableObserver
	keyWitness  = []byte("innkeeper.witness") // the encoded votes.Witness
	keyPending  = []byte("innkeeper.init")    // init command that this node bootstrapped with, until it is committed
)

// stopTimeout bounds the steps of stopping, for a disk that never comes back.
const stopTimeout = 10 * time.Second

// Store is one node's replica of the partition log. It runs Raft and the disk; its parts read and change the replicated state.
type Store struct {
	// static after Open
	config   Config
	log      *slog.Logger
	machine  *machine
	disk     *disk.Guard
	stream   *raftnet.Stream
	calls    *raftnet.QuietTransport
	gate     leadershipGate
	priority verifyPriority
	node     *leadership.Node
	raft     *raft.Raft
	stats    counters
	votes    *votes.Guard
	witness  *votes.Witness
	mirror   *mirror // nil unless Config.Mirror is set

	channels   Channels
	events     Events
	tables     Tables
	membership Membership
	levels     Levels
	workers    WorkerLog
	mirroring  Mirroring
	trimmer    trimmer
	reads      reads
	waiters    waiters

	leaderChanged  wakeup.Signal // cap 1, for LeaderChanged
	changed        wakeup.Signal // cap 1, for Changed
	membersChanged wakeup.Signal // cap 1, from the FSM to saveRepairState
	leaderMoved    wakeup.Signal // cap 1, from raft's observer to watch
	placed         wakeup.Signal // cap 1, from the FSM to watch
	newLeader      signal        // the leader or the term may have changed
	advanced       signal        // an entry was applied

	ctx     context.Context // ends when stopping begins
	cancel  context.CancelFunc
	started atomic.Bool // raft is set
	cut     atomic.Bool // permanently off the network; set by Kill, a fatal error and the end of Close

	loops sync.WaitGroup // the background goroutines and what they start

	mu      sync.Mutex
	refuse  bool           // guarded by mu; no new futures
	futures sync.WaitGroup // Add with mu held and refuse unset
	fatal   error          // guarded by mu

	stopping atomic.Bool   // stop has begun
	stopped  chan struct{} // closed when all is over
	err      error         // of stopping; set before stopped is closed
}

// Open starts the store of a node on its disk. If the disk has no state, the node waits to be bootstrapped or to be
// added by a leader.
func Open(config Config) (*Store, error) {
	if err := config.complete(); err != nil {
		return nil, fmt.Errorf("partition log: %w", err)
	}
	s := &Store{
		config: config, log: config.Logger,
		leaderChanged: wakeup.New(), changed: wakeup.New(),
		leaderMoved: wakeup.New(), placed: wakeup.New(), membersChanged: wakeup.New(),
		stopped: make(chan struct{}), calls: raftnet.NewQuietTransport(config.CommitTimeout),
	}
	s.calls.Beats.Period = config.Heartbeat / raftnet.BeatsPerTimeout
	s.calls.CanWait, s.calls.CanAsk = fsm.CanWait, s.canAsk
	s.initParts()
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.node = &leadership.Node{ID: config.NodeID, Transport: s.calls, Election: config.Election, IsLeader: s.IsLeader, Life: s.ctx, Go: s.spawnLoop}
	if config.Mirror {
		s.mirror = newMirror()
	}
	session, err := config.Disk.storage().Start()
	if err != nil {
		return nil, fmt.Errorf("partition log: %w", err)
	}
	s.disk = disk.NewGuard(session, diskNode{s}, config.DiskObserver, config.DiskTimeout, s.ctx.Done())
	s.machine = newMachine(s.fail, s.onApplied)
	s.machine.level = config.Level
	s.stream = raftnet.NewStream(raftnet.Config{
		NodeID: config.NodeID, Listener: config.Listener, Dial: config.DialNode, AddrOf: s.membership.addrOf, Timeout: config.RPCTimeout,
		Level: int(config.Level), Logger: config.Logger,
		InForce: func() int { return int(s.levels.InForce()) },
		Linked:  func(node string) int { return int(config.Linked(node)) },
	})
	if err := s.start(); err != nil {
		s.stream.Close()
		s.cancel()
		return nil, errors.Join(fmt.Errorf("partition log: %w", err), session.Close())
	}
	return s, nil
}

// start brings up raft and the loops, or leaves nothing running.
func (s *Store) start() error {
	id, err := s.disk.Get(disk.KeyCluster)
	if err != nil {
		return err
	}
	if want := s.config.ClusterID; want != "" && len(id) > 0 && string(id) != want {
		return fmt.Errorf("%s %w: its cluster ID is %s, but this node is configured for %s", s.disk.File(), ErrWrongCluster, id, want)
	}
	pending, err := s.disk.Get(keyPending)
	if err != nil {
		return err
	}
	level, err := s.disk.Get(disk.KeyLevel)
	if err != nil {
		return err
	}
	known := fsm.DecodeLevelRow(level)
	if err := known.CheckSupported(int(s.config.Level)); err != nil {
		return fmt.Errorf("%s: %w", s.disk.File(), err)
	}
	s.levels.stored = known
	note, err := s.disk.Get(keyObserver)
	if err != nil {
		return err
	}
	s.machine.observed = observe.New(s.config.tableObserver, note, func(note []byte) { _ = s.disk.Set(keyObserver, note) }) // a failure stops the store
	discarded, err := s.guardVotes()
	if err != nil {
		return err
	}
	if err := s.startRaft(); err != nil {
		return err
	}
	if s.mirror == nil {
		survey := votes.Survey{
			Node: surveyNode{s}, NodeID: s.config.NodeID, Guard: s.votes, Witness: s.witness,
			Log: s.log, Heartbeat: s.config.Heartbeat, Discarded: discarded,
		}
		s.loops.Go(func() { survey.Run(s.ctx) })
		s.loops.Go(s.saveRepairState)
		s.loops.Go(func() { watchForStalls(s) })
	}
	s.loops.Go(s.channels.proposer.closeWithStore)
	s.loops.Go(func() { s.watch(string(id)) })
	s.loops.Go(s.tryDisk)
	s.loops.Go(s.levels.run)
	s.loops.Go(s.levels.recordOldest)
	if s.config.Standalone && s.config.LocalOnly {
		s.node.CampaignIfAlone()
	}
	if len(pending) > 0 {
		s.loops.Go(func() { s.membership.found(pending) })
	}
	return nil
}

// startRaft makes raft run. What is damaged on the disk shows here, as an error or as a panic of raft.
func (s *Store) startRaft() error {
	protected := s.witness.ProtectLog(s.disk, s.config.NodeID, diskNode{s}.LogDamaged)
	log, err := disk.NewCachedLog(cachedEntries, protected, s.calls.Storing)
	if err != nil {
		return err
	}
	logger := raftnet.NewLogger(s.log)
	network := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:                s.stream,
		ServerAddressProvider: raftnet.ByNodeID{},
		MaxPool:               raftnet.PoolSize,
		MaxRPCsInFlight:       1, // no pipelining: it can deadlock, and gains nothing with entries of this size
		Timeout:               s.config.RPCTimeout,
		Logger:                logger,
	})
	guarded := votes.NewTransport(network, s.votes, s.witness, votes.ResendFilter{Disk: s.disk, Cache: log, Progress: s.raftProgress})
	s.gate.Transport = guarded
	s.gate.leads = func() bool { return s.raft.State() == raft.Leader } // called only after Abdicate
	preVotes := &raftnet.PreVotes{Transport: &s.gate, Round: 2 * s.config.Election, Stop: s.ctx.Done()}
	s.calls.Transport = preVotes
	transport := guarded.OrderHeartbeats(s.calls, func(term uint64) bool {
		return s.started.Load() && term <= s.raft.CurrentTerm() && s.raft.State() == raft.Follower
	})
	err = disk.Load(s.disk, func() (err error) {
		s.raft, err = raft.NewRaft(s.config.raft(logger), s.machine, log, s.votes.StableStore(s.disk), &renewingSnapshots{SnapshotStore: s.disk, store: s}, transport)
		return err
	})
	if err == nil {
		err = s.failure()
	}
	if err != nil {
		s.cutOff()
		s.calls.Close()
		if s.raft != nil {
			s.raft.Shutdown().Error()
		}
		return err
	}
	s.node.Raft = s.raft
	s.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		switch data := o.Data.(type) {
		case raft.RequestPreVoteRequest:
			preVotes.Received(&data)
		case raft.RaftState, raft.LeaderObservation:
			s.calls.Release()
			s.leaderMoved.Raise()
		}
		return false
	}))
	s.leaderMoved.Raise() // what happened before the observer was there
	s.started.Store(true)
	return nil
}

// cutOff takes the node off the network, and the FSM off the log, for good.
func (s *Store) cutOff() {
	s.cut.Store(true)
	s.machine.halted.Store(true)
	s.calls.Stop()
	s.stream.Close()
}

// fail is how a fatal error stops the store: cut off at once, reported, and then stopped in the background.
func (s *Store) fail(err *FatalError) {
	s.cutOff()
	s.mu.Lock()
	first := s.fatal == nil
	if first {
		s.fatal = err
	}
	s.mu.Unlock()
	if !first || !s.started.Load() { // a store that does not start says so by the error of Open
		return
	}
	s.log.Error("partition log stopped after a fatal error", "error", err)
	go s.config.OnFatal(err) // not waited for: it may wait for Close
	go s.stop(false)         // Close waits for its end
}

func (s *Store) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fatal
}

// Close stops the node in good order: a leader hands over first. It waits for everything to end. The error is the
// fatal one, if the store had stopped by itself, or that of closing the disk.
func (s *Store) Close() error {
	s.stop(true)
	<-s.stopped
	return errors.Join(s.failure(), s.err)
}

// Kill stops the node as a crash would: nothing is sent, stored or applied from here on. It waits for everything to
// end. For tests.
func (s *Store) Kill() {
	s.cutOff()
	s.disk.Kill()
	s.stop(false)
	<-s.stopped
}

// stop ends everything, if nobody has begun to.
func (s *Store) stop(graceful bool) {
	if s.stopping.Swap(true) {
		return
	}
	defer close(s.stopped)
	if graceful {
		s.handOver()
	}
	s.cancel()
	s.channels.collector.close()
	s.mu.Lock()
	s.refuse = true
	s.mu.Unlock()
	if s.cut.Load() {
		s.disk.Kill() // blocked writes return
	}
	// Futures are answered while raft runs: by a commit, or by a leader that steps down without a majority. After its
	// shutdown some never are.
	var err error
	if !runSteps(s.futures.Wait, s.channels.collector.committing.Wait, s.cutOff, func() { s.raft.Shutdown().Error() }, s.loops.Wait, func() { err = s.disk.Close() }) {
		s.cutOff()
		s.err = fmt.Errorf("partition log: an operation on %s is blocked, so the file was left open", s.disk.File())
		return
	}
	s.err = err
}

// handOver gives leadership away, if there is somebody to take it.
func (s *Store) handOver() {
	if s.cut.Load() || !s.IsLeader() || len(s.node.OtherVoters()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 4*s.config.Election)
	defer cancel()
	if err := s.membership.Transfer(ctx); err != nil {
		s.log.Info("leadership transfer failed", "error", err)
	}
}

// runSteps runs steps in order, and returns false as soon as one has taken stopTimeout. The remaining steps still run when it ends.
func runSteps(steps ...func()) bool {
	done := make(chan struct{}, len(steps))
	go func() { // only a disk that hangs makes it outlive the store
		for _, step := range steps {
			step()
			done <- struct{}{}
		}
	}()
	for range steps {
		select {
		case <-done:
		case <-time.After(stopTimeout):
			return false
		}
	}
	return true
}

// future runs fn on a goroutine that stop waits for, unless stopping has begun.
func (s *Store) future(fn func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refuse {
		return false
	}
	s.futures.Go(fn)
	return true
}

// spawnLoop runs fn, which ends by itself, on a goroutine that stop waits for if it has not begun.
func (s *Store) spawnLoop(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refuse {
		go fn()
		return
	}
	s.loops.Go(fn)
}

// await waits for a raft call, for as long as ctx and ApplyTimeout allow. The call goes on behind it.
func (s *Store) await(ctx context.Context, call func() error) error {
	abdicated := s.gate.closing.wait()
	if s.gate.closed.Load() {
		return &NotLeaderError{Leader: s.Leader()} // raft may not answer until the disk does
	}
	result := make(chan error, 1)
	if !s.future(func() { result <- call() }) {
		return ErrClosed
	}
	ctx, cancel := context.WithTimeout(ctx, s.config.ApplyTimeout)
	defer cancel()
	select {
	case err := <-result:
		return s.raftError(err)
	case <-abdicated:
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, errAbdicated)
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, ctx.Err())
	}
}

// awaitWrite is await for a call that appends a barrier or a configuration to the log.
func (s *Store) awaitWrite(ctx context.Context, call func() error) error {
	return s.await(ctx, func() error { return s.node.Writes.Do(call) })
}

// appendCommand returns the response of the state machine, or an error of Raft.
func (s *Store) appendCommand(ctx context.Context, cmd []byte) (response any, err error) {
	err = s.node.Writes.Do(func() error {
		if err := s.events.ensureTimeline(ctx); err != nil {
			return err
		}
		response, err = s.priority.apply(ctx, s.raft, cmd, s.config.ApplyTimeout)
		return err
	})
	return response, err
}

// raftError translates raft's errors.
func (s *Store) raftError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout):
		leader := s.Leader()
		if leader == s.config.NodeID {
			leader = ""
		}
		return &NotLeaderError{Leader: leader}
	case errors.Is(err, raft.ErrRaftShutdown):
		return ErrClosed
	}
	return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
}

// applyFuture takes a command through raft and returns what the FSM said.
func (s *Store) applyFuture(cmd []byte) (any, error) {
	if err := s.levels.admit(s.ctx, cmd); err != nil {
		return nil, err
	}
	response, err := s.appendCommand(s.ctx, cmd)
	return response, s.raftError(err)
}

// apply takes a control command through raft. An error that the FSM answers is returned as error.
func (s *Store) apply(ctx context.Context, cmd []byte) (result any, err error) {
	if err := fsm.CheckCommand(cmd); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if err := s.levels.admit(ctx, cmd); err != nil {
		return nil, err
	}
	done := make(chan struct{})
	var r any
	err = s.await(ctx, func() (err error) {
		defer close(done)
		r, err = s.appendCommand(ctx, cmd)
		return err
	})
	if err != nil {
		return nil, err
	}
	<-done
	if refused, ok := r.(error); ok {
		return nil, refused
	}
	return r, nil
}

// Snapshot stores all that this node has applied, so that it knows it after a start without a majority, too. One that takes
// longer than ctx allows goes on until it is done or the store is closed, which does not wait for it.
func (s *Store) Snapshot(ctx context.Context) error {
	result := make(chan error, 1)
	s.spawnLoop(func() {
		err := s.raft.Snapshot().Error()
		s.saveWitness() // so that the next start knows how far the snapshot has applied the log
		result <- err
	})
	select {
	case err := <-result:
		if errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return nil
		}
		return s.op("snapshot", s.raftError(err))
	case <-ctx.Done():
		return s.op("snapshot", ctx.Err())
	}
}

func (s *Store) op(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", name, err)
}
