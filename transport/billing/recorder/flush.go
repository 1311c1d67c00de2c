package recorder

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/parallel"
	"innkeeper/transport/billing/meter"
)

// A request of Config.Ask begins with one of these.
const (
	requestReport = "r" // answered with a current meter.Report
	requestCommit = "c" // answered when the leader has committed the usage of all members
	requestTake   = "t" // followed by the last report of a node that stops
	requestLossy  = "l" // the same, but the boot counts as failed; sent only while the cluster counts users
	requestAdopt  = "a" // followed by the saved reports of a gateway node
)

// collectTimeout is how long a member may take to send its report.
const collectTimeout = 400 * time.Millisecond

var errFenced = errors.New("the sender was declared dead")

// Flusher keeps the usage of the last seconds when nodes stop. It has that usage committed while there is a quorum, and saves the rest.
type Flusher struct {
	r *Recorder
	// sampling and writing pass work to the two goroutines of the Recorder.
	sampling, writing chan func(context.Context)
	saved             savedReports
	committed         atomic.Bool    // a leader has confirmed the last Flush
	unanswered        []meter.Period // for the crash marker; guarded by Recorder.mu
}

// Flush reports this node's usage immediately. On a core node, it then waits until the leader has committed the usage of all members, so
// that nodes that stop together keep their quorum until then.
func (f *Flusher) Flush(ctx context.Context) (err error) {
	c := &f.r.c
	f.committed.Store(false)
	if err := f.report(ctx); err != nil {
		return err
	}
	if !c.Cluster.IsLeader() && (c.Cluster.Leader() == "" || !f.saves()) {
		return nil
	}
	err = f.commitOnLeader(ctx)
	f.committed.Store(err == nil)
	return err
}

func (f *Flusher) commitOnLeader(ctx context.Context) error {
	c := &f.r.c
	if c.Cluster.IsLeader() {
		return f.commit(ctx)
	}
	_, err := c.Ask(ctx, c.Cluster.Leader(), []byte(requestCommit))
	return err
}

// Answer answers the request of another node.
func (f *Flusher) Answer(ctx context.Context, request []byte) ([]byte, error) {
	if whole := bytes.HasPrefix(request, []byte(requestTake)); whole || bytes.HasPrefix(request, []byte(requestLossy)) {
		report, err := meter.DecodeReport(request[1:])
		if err != nil {
			return nil, err
		}
		return nil, f.takeLast(report, whole)
	}
	if file, ok := bytes.CutPrefix(request, []byte(requestAdopt)); ok {
		return nil, f.saved.adopt(file)
	}
	switch string(request) {
	case requestReport:
		return f.ownReport().Append(nil), nil
	case requestCommit:
		return nil, f.commit(ctx)
	}
	return nil, fmt.Errorf("unknown request %.20q for the meter", request)
}

// Exchange sends this node's report to the core nodes, and fetches those of all members for Save. Gateway nodes have no disk, and a core
// node may never return. If lossy is true, the stop loses something that the reports do not contain, and leaves the gap of a failed node.
func (f *Flusher) Exchange(ctx context.Context, lossy bool) {
	c, kind := &f.r.c, requestTake
	if lossy {
		kind = requestLossy
	}
	if c.isGateway(c.Cluster.Self().Node) {
		f.leaveAsGateway(ctx, kind)
		return
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	request := f.ownReport().Append([]byte(kind)) // unlike a message, it has arrived before the links close
	sending.Go(func() { c.sendToCoreNodes(ctx, request) })
	if f.saves() {
		reports := f.fetchReports(ctx)
		f.noteMissing(reports, lossy)
		f.saved.add(reports)
	}
}

// noteMissing notes the other boots that have neither stopped gracefully nor answered with one of the reports, and this one if it is lossy.
func (f *Flusher) noteMissing(reports []*meter.Report, lossy bool) {
	answered := []string{f.r.c.Cluster.Self().Boot}
	for _, report := range reports {
		answered = append(answered, report.Of)
	}
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	f.unanswered = f.r.board.Unanswered(answered)
	if lossy {
		f.unanswered = append(f.unanswered, meter.Period{FromMs: f.r.marker.startedMs, ToMs: f.r.c.Clock.Now().UnixMilli() + measuredEveryMs})
	}
}

// sendToCoreNodes sends a request to the other core nodes, and waits for those that answer in time. It reports whether any has accepted it.
func (c *Config) sendToCoreNodes(ctx context.Context, request []byte) bool {
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	_, errs := parallel.Map(c.OtherCoreNodes(), func(node string) ([]byte, error) { return c.Ask(ctx, node, request) })
	return slices.Contains(errs, nil) // the others may have stopped
}

func (f *Flusher) report(ctx context.Context) error {
	return runOn(ctx, f.sampling, func(context.Context) error {
		f.r.report()
		return nil
	})
}

// Save writes the reports that are not committed to the data directory. Call it when the node no longer serves clients.
func (f *Flusher) Save() error {
	if !f.saves() {
		f.r.marker.close(nil)
		return nil
	}
	f.r.mu.Lock()
	reports, unanswered := f.r.board.LastReports(), f.unanswered
	f.r.mu.Unlock()
	f.saved.add(append(reports, f.ownReport()))
	if err := f.saved.store(f.saved.encode(f.committed.Load())); err != nil {
		return err
	}
	f.r.marker.close(unanswered)
	return nil
}

// Abandon replaces Save for a boot that was declared dead. Call it before the components close, and call save afterwards, so that a
// slow disk does not keep clients connected.
func (f *Flusher) Abandon() (save func() error) {
	report := f.ownReport()
	if f.r.c.DataDir == "" { // a gateway node has no baselines that show what is committed
		report.Apps = f.r.local.withRecentTraffic(report.Apps)
	}
	f.saved.add([]*meter.Report{report})
	file := f.saved.encode(false)
	return func() error { return f.saved.store(file) }
}

func (f *Flusher) saves() bool { return f.r.c.DataDir != "" }

// commit samples current reports of all members, and commits everything that has changed.
func (f *Flusher) commit(ctx context.Context) error {
	r := f.r
	write := func(lasting context.Context) error { return r.writeDue(lasting, true) }
	if r.currentTerm() == nil && r.c.Clock.Bounded() { // a new leader has yet to take over
		if err := runOn(ctx, f.writing, write); err != nil {
			return err
		}
	}
	var reports []*meter.Report
	if f.saves() {
		own := f.ownReport() // at the same time as the others, so that a connection that moves is counted once
		reports = append(f.fetchReports(ctx), own)
	}
	if err := runOn(ctx, f.sampling, func(context.Context) error { return f.sample(reports) }); err != nil {
		return err
	}
	return runOn(ctx, f.writing, write)
}

// fenced reports whether a boot has sent its own report after it was declared dead. Its baselines may have expired and its apps may have
// moved, so those counters must arrive as a saved report, for which the leader checks both.
func (f *Flusher) fenced(boot string, report *meter.Report) bool {
	r := f.r
	r.mu.Lock()
	expected := r.board.Expects(boot, r.c.Clock.Earliest().UnixMilli())
	r.mu.Unlock()
	if expected || slices.Contains(r.c.liveBoots(), boot) {
		return false
	}
	return r.c.leased() || report.Expired(r.Watermark()) // without a lease, this node may not know all members
}

// takeLast puts the last report of a stopping node on the board. Unless the node has delivered its whole usage, its boot will count as failed.
func (f *Flusher) takeLast(report *meter.Report, whole bool) error {
	boot := report.Of
	if f.fenced(boot, report) {
		return errFenced
	}
	f.take(report)
	if !whole {
		return nil
	}
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	f.r.board.Finish(boot)
	return nil
}

// take puts reports on the board that name their own boots.
func (f *Flusher) take(reports ...*meter.Report) {
	r := f.r
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, report := range reports {
		boot := report.Of
		report.Of = "" // it is not relayed
		r.board.Take(boot, report)
	}
}

func (f *Flusher) sample(reports []*meter.Report) error {
	r := f.r
	f.take(reports...)
	if r.c.Clock.Bounded() {
		r.sample(r.c.Clock.Earliest().Truncate(time.Second).UnixMilli())
	}
	if r.currentTerm() == nil {
		return errDeposed
	}
	return nil
}

// fetchReports returns the reports of the other members that answer in time. Each names its boot.
func (f *Flusher) fetchReports(ctx context.Context) (reports []*meter.Report) {
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	c := &f.r.c
	var mu sync.Mutex
	var requests sync.WaitGroup
	for _, m := range c.Cluster.Members() {
		if m.Node == c.Cluster.Self().Node {
			continue
		}
		requests.Go(func() {
			report := new(meter.Report)
			answer, err := c.Ask(ctx, m.Node, []byte(requestReport))
			if err == nil && report.Decode(answer) == nil {
				mu.Lock()
				defer mu.Unlock()
				reports = append(reports, report)
			}
		})
	}
	requests.Wait()
	return reports
}

// ownReport returns a current report that names this boot.
func (f *Flusher) ownReport() *meter.Report {
	report := f.r.measure()
	report.Of = f.r.c.Cluster.Self().Boot
	return report
}

// runOn passes work to a goroutine of the Recorder, and waits for its result.
func runOn(ctx context.Context, goroutine chan<- func(context.Context), work func(context.Context) error) error {
	done := make(chan error, 1)
	select {
	case goroutine <- func(own context.Context) { done <- work(own) }:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
