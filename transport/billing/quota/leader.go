package quota

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"innkeeper/transport/limits"
)

type reportKind uint8

const (
	urgentReport    reportKind = iota // a request waits, or limits have changed
	periodicReport                    // it recounts all scopes that are in use
	reportWithRates                   // every other periodic one also has demands and refusals
)

// report sends this node's usage to the leader, and applies the answer.
func (e *Enforcer) report(ctx context.Context, kind reportKind) {
	r, ok := e.newReport(kind)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout+time.Duration(len(r.Usage))*reportTimeoutEach)
	defer cancel()
	a, err := e.send(ctx, r)
	if err != nil {
		e.Logger.Debug("the leader did not answer the limit request", "err", err)
		e.Quotas.End(time.Now(), nil)
		return
	}
	e.Limiters.SetShares(a.Shares)
	if kind == reportWithRates && !a.Resend {
		e.levels.setRates(a.Shares)
	}
	e.Quotas.End(time.Now(), a)
}

// newReport returns false if the previous report has not ended.
func (e *Enforcer) newReport(kind reportKind) (r *limits.Report, ok bool) {
	o := limits.ReportOptions{Urgent: kind == urgentReport}
	demands := e.Limiters.Demands
	if e.Limiters.Count() > denseScopesMax {
		o.Active, demands = e.ActiveApps, e.Limiters.RecentDemands
	}
	if r, ok = e.Quotas.Begin(o); !ok {
		return nil, false
	}
	r.Declares = e.declares()
	if kind == reportWithRates {
		r.Demands = demands()
	}
	if r.Base == 0 { // a new leader needs a baseline
		r.Refused = e.Limiters.Refusals()
	} else if kind == reportWithRates {
		r.Refused = e.Limiters.RecentRefusals()
	}
	return r, true
}

// send asks the leader, which may be this node.
func (e *Enforcer) send(ctx context.Context, r *limits.Report) (*limits.Answer, error) {
	leader, self := e.Cluster.Leader(), e.Cluster.Self()
	switch leader {
	case "":
		return nil, errors.New("no leader is known")
	case self.Node:
		return e.leader.handle(self.Boot, r)
	}
	request, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	response, err := e.AskLeader(ctx, leader, request)
	if err != nil {
		return nil, err
	}
	var a limits.Answer
	return &a, json.Unmarshal(response, &a)
}

// Answer answers the report of another node's boot.
func (e *Enforcer) Answer(boot string, request []byte) ([]byte, error) {
	var r limits.Report
	if err := json.Unmarshal(request, &r); err != nil {
		return nil, err
	}
	a, err := e.leader.handle(boot, &r)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

// leader holds the limits.Leader of the current term. It is safe for concurrent use.
type leader struct {
	c        *Config
	limiters *limits.Limiters

	mu      sync.Mutex
	term    uint64
	current *limits.Leader
}

// with calls f with the Leader of the current term.
func (l *leader) with(f func(current *limits.Leader, term uint64)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term := l.c.Cluster.Term(); l.current == nil || l.term != term {
		l.current, l.term = limits.NewLeader(), term
	}
	f(l.current, l.term)
}

func (l *leader) handle(boot string, r *limits.Report) (a *limits.Answer, err error) {
	if !l.c.Cluster.Leads() {
		return nil, errors.New("this node is not the leader")
	}
	c := limits.Cluster{Hard: func(k limits.Key) int64 { return l.limiters.Limit(k).Hard }, Open: l.open, Since: l.limiters.Since}
	for _, m := range l.c.Cluster.Members() {
		c.Live = append(c.Live, m.Boot)
	}
	if !slices.Contains(c.Live, boot) {
		return nil, errors.New("not a member")
	}
	l.with(func(current *limits.Leader, _ uint64) { a = current.Handle(time.Now(), boot, r, c) })
	return a, nil
}

// open implements limits.Cluster.Open. A channel that moves between nodes is in neither node's report. Connections do not move.
func (l *leader) open(k limits.Key) (sum int64) {
	if k.Name != limits.Channels {
		return 0
	}
	for app := range l.limiters.Apps(k.Scope) {
		n, whole := l.c.OpenChannels(app)
		if !whole {
			return math.MaxInt64 // no quota is granted, and no request refused
		}
		sum += n
	}
	return sum
}
