package issuance

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"time"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/tables"
)

const (
	// orderFor bounds one order. leaseFor is longer, so that a lease does not end before its order.
	orderFor = 2 * time.Minute
	leaseFor = 3 * time.Minute
	// pauseFirst is the pause after a first failure; each further one is pauseFactor times as long, up to pauseMax. Let's Encrypt allows
	// five failures per domain and hour.
	pauseFirst  = 10 * time.Second
	pauseFactor = 6
	pauseMax    = time.Hour
	// pauseUnreachable is the pause after an order that could not connect to the CA.
	pauseUnreachable = 20 * time.Second
	// restFor is how long no node has joined or left before a certificate is ordered. The CA may ask any node for the proof, also one
	// that is still about to join and cannot answer.
	restFor = 5 * time.Second
	// lookEvery bounds how long an Orderer waits where nothing is due, since clocks may be set.
	lookEvery = time.Hour
	// again is when it looks after the partition log has not taken a write.
	again = 5 * time.Second
)

// Config is what an Orderer is made of.
type Config struct {
	Settings
	Log     tables.Log
	Node    string                 // this node, as its leases name it
	Members func() []tables.Member // of the cluster
	Spread  func(ctx context.Context, table string, version uint64) error
	Dial    func(ctx context.Context, addr string) (net.Conn, error)
	Logger  *slog.Logger
	Clock   *clock.Clock // by which leases expire and certificates are due; nil: the local clock
}

// Orderer orders certificates that are missing or due for renewal, one after the other.
type Orderer struct {
	Config
	changed wakeup.Signal // nudge

	// Of Run.
	members []tables.Member
	since   time.Time        // when they last changed
	logged  map[string]int64 // by domain, the end of the last pause that was logged
}

// New makes an Orderer that has ordered nothing.
func New(c Config) *Orderer {
	return &Orderer{Config: c, changed: wakeup.New(), logged: map[string]int64{}}
}

// Changed has it look at Table again. It never waits.
func (o *Orderer) Changed() { o.changed.Raise() }

// Run orders until ctx ends. It is called once.
func (o *Orderer) Run(ctx context.Context) {
	if o.Clock.WaitSettled(ctx) != nil {
		return
	}
	for ctx.Err() == nil {
		next := o.Clock.Now().Add(lookEvery)
		for _, domain := range o.Domains {
			if at := o.tend(ctx, domain); at.Before(next) {
				next = at
			}
		}
		timer := time.NewTimer(next.Sub(o.Clock.Now()))
		select {
		case <-ctx.Done():
		case <-o.changed:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// tend orders the certificate of a domain if it is due and no other node does, and returns when to look again.
func (o *Orderer) tend(ctx context.Context, domain string) time.Time {
	now := o.Clock.Now()
	if due := o.due(domain); due.After(now) {
		return due
	}
	row, _ := o.Log.Row(Table, leaseKey(o.CA, domain))
	was, err := decode[lease](row)
	if err != nil {
		o.Logger.Warn("taking over the lease of a certificate order", "domain", domain, "err", err)
	}
	settingsChanged := was.admits(o.Fingerprint)
	ownLease := was.Node == o.Node // of an earlier boot
	if until := time.UnixMilli(was.UntilMs); until.After(now) && !ownLease && !settingsChanged {
		o.logPause(domain, was)
		return until
	}
	if !o.rested(now) {
		return now.Add(time.Second)
	}
	tried := was.triedWith(o.Fingerprint)
	version, err := o.take(ctx, domain, lease{Node: o.Node, UntilMs: now.Add(leaseFor).UnixMilli(), Failures: was.Failures, Tried: tried}, row.Version)
	if err != nil {
		return now.Add(again) // another node was faster, or there is no leader
	}
	// This node has applied its lease, and so all that was written before: perhaps the certificate.
	if due := o.due(domain); due.After(now) {
		o.release(ctx, domain, version)
		return due
	}
	o.Logger.Info("ordering a certificate", "domain", domain, "ca", o.CA)
	var limits rateLimits
	err = o.order(ctx, domain, &limits)
	if err == nil && !o.due(domain).After(o.Clock.Now()) {
		err = errDue
	}
	switch {
	case err == nil:
		o.release(ctx, domain, version)
		return o.due(domain)
	case ctx.Err() != nil: // this node stops; its lease runs out, or its next boot takes it over
		return now
	}
	failures, pause := was.Failures+1, max(pauseAfter(was.Failures+1), limits.remaining())
	if !limits.connected.Load() { // the CA has seen nothing that counts toward its limits
		failures, pause = was.Failures, pauseUnreachable
	}
	next := o.Clock.Now().Add(pause)
	o.Logger.Error("certificate order failed; retrying later", "domain", domain, "ca", o.CA, "err", err, "remedy", remedy(err, domain), "failures", failures, "next", next.UTC().Format(time.RFC3339))
	o.logged[domain] = next.UnixMilli()
	if _, err := o.take(ctx, domain, lease{UntilMs: next.UnixMilli(), Failures: failures, Tried: tried}, version); err != nil && !errors.Is(err, tables.ErrExists) {
		o.Logger.Warn("could not record a failed certificate order; other nodes may retry it early", "domain", domain, "err", err)
	}
	return next
}

// logPause logs once until when this node waits after an order that failed on another node or before a restart.
func (o *Orderer) logPause(domain string, l lease) {
	if l.Node != "" || o.logged[domain] == l.UntilMs {
		return
	}
	o.logged[domain] = l.UntilMs
	o.Logger.Warn("waiting to order a certificate, because the last order failed", "domain", domain, "ca", o.CA,
		"failures", l.Failures, "next", time.UnixMilli(l.UntilMs).UTC().Format(time.RFC3339))
}

// rested reports whether no node has joined or left for restFor.
func (o *Orderer) rested(now time.Time) bool {
	members := o.Members()
	slices.SortFunc(members, func(a, b tables.Member) int { return cmp.Compare(a.Boot, b.Boot) })
	if o.since.IsZero() || !slices.Equal(members, o.members) {
		o.members, o.since = members, now
	}
	return now.Sub(o.since) >= restFor
}

// errDue counts as a failure, so that orders are paced.
var errDue = errors.New("the new certificate is due for renewal already")

// pauseAfter is how long all nodes wait after so many failures in a row.
func pauseAfter(failures int) time.Duration {
	pause := pauseFirst
	for range failures - 1 {
		if pause *= pauseFactor; pause > pauseMax {
			return pauseMax
		}
	}
	return pause
}

// due is when the certificate of a domain is to be ordered: in the last third of its lifetime, and now if there is none.
func (o *Orderer) due(domain string) time.Time {
	row, ok := o.Log.Row(Table, certificateKey(o.CA, domain))
	if !ok {
		return time.Time{}
	}
	pair, err := pairOf(row)
	if err != nil {
		return time.Time{}
	}
	return pair.Leaf.NotAfter.Add(-pair.Leaf.NotAfter.Sub(pair.Leaf.NotBefore) / 3)
}

// take writes a lease unless its row has changed since a version.
func (o *Orderer) take(ctx context.Context, domain string, l lease, was uint64) (version uint64, err error) {
	p, err := encode(leaseKey(o.CA, domain), l, time.UnixMilli(l.UntilMs).Add(24*time.Hour))
	if err != nil {
		return 0, err
	}
	return o.Log.Swap(ctx, p, was, false)
}

// release ends this node's lease. If it cannot, the lease runs out.
func (o *Orderer) release(ctx context.Context, domain string, version uint64) {
	if _, err := o.Log.Swap(ctx, tables.Put{Table: Table, Key: leaseKey(o.CA, domain)}, version, true); err != nil {
		o.Logger.Debug("could not release the lease of a certificate order; it will expire", "domain", domain, "err", err)
	}
}
