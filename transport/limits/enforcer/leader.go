package enforcer

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/transport/limits"
	"innkeeper/transport/telemetry/meter"
)

// sync reports to the leader what is open here and applies its answer. whole adds what is only needed once a second.
func (e *Enforcer) sync(ctx context.Context, whole bool) {
	s, ok := e.report(whole)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, limitsTimeout)
	defer cancel()
	a, err := e.ask(ctx, s)
	if err != nil {
		e.Logger.Debug("the leader did not answer the limit request", "err", err)
		e.Purse.End(time.Now(), nil)
		return
	}
	e.Gates.Share(a.Shares)
	if whole {
		asked := make(map[limits.Key]float64, len(a.Shares))
		for _, s := range a.Shares {
			asked[s.Key] = s.Asked
		}
		e.mu.Lock()
		e.asked = asked
		e.mu.Unlock()
	}
	e.Purse.End(time.Now(), a.Grants)
}

// report begins a request to the leader. It returns false if the previous one has not ended.
func (e *Enforcer) report(whole bool) (s *limits.Sync, ok bool) {
	s = &limits.Sync{Declares: e.declares(), Sparse: e.Gates.Count() > denseScopesMax && e.Features.Check(protocol.SparseLimits).Usable()}
	demands := e.Gates.Demands
	if s.Sparse {
		s.Version, demands = e.Gates.Version(), e.Gates.RecentDemands
		s.Holds, ok = e.Purse.BeginSparse(e.ActiveApps)
	} else {
		s.Holds, ok = e.Purse.Begin()
	}
	if ok && whole {
		s.Demands, s.Refused = demands(), e.Gates.Refusals()
	}
	return s, ok
}

// ask asks the leader, which may be this node.
func (e *Enforcer) ask(ctx context.Context, s *limits.Sync) (a *limits.Answer, err error) {
	leader, self := e.Cluster.Leader(), e.Cluster.Self()
	switch leader {
	case "":
		return nil, errors.New("no leader is known")
	case self.Node:
		return e.allocate(self.Boot, s)
	}
	request, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	answer, err := e.AskLeader(ctx, leader, request)
	if err == nil {
		err = json.Unmarshal(answer, &a)
	}
	return a, err
}

// Answer answers the request of another node's boot.
func (e *Enforcer) Answer(boot string, request []byte) ([]byte, error) {
	var s limits.Sync
	if err := json.Unmarshal(request, &s); err != nil {
		return nil, err
	}
	a, err := e.allocate(boot, &s)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

// allocate gives a boot its quota. Only the leader does.
func (e *Enforcer) allocate(boot string, s *limits.Sync) (*limits.Answer, error) {
	if !e.Cluster.Leads() {
		return nil, errors.New("this node is not the leader")
	}
	c := limits.Cluster{
		Hard: func(k limits.Key) int64 { return e.Gates.Hard(k.Scope, k.Name) },
		Open: e.openChannels(), Since: e.Gates.Since,
	}
	known := false
	for _, m := range e.Cluster.Members() {
		c.Live = append(c.Live, m.Boot)
		known = known || m.Boot == boot
	}
	if !known {
		return nil, errors.New("not a member")
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lead()
	return e.leader.Sync(time.Now(), boot, s, c), nil
}

// lead starts a new allocator with each term; e.mu is held.
func (e *Enforcer) lead() {
	if term := e.Cluster.Term(); e.leader == nil || e.term != term {
		e.leader, e.term, e.watches = limits.NewLeader(), term, nil
	}
}

// openChannels reads what all nodes reported to the meter: a channel that moves between nodes is in neither node's request.
// Connections do not move.
func (e *Enforcer) openChannels() func(limits.Key) int64 {
	var apps map[string]meter.Now
	return func(k limits.Key) (sum int64) {
		if k.Name != limits.Channels {
			return 0
		}
		if apps == nil {
			var whole bool
			if apps, whole = e.Open(); !whole {
				apps = nil
				return math.MaxInt64 // unknown: no quota is given, and no request refused
			}
		}
		if app, one := k.Scope.App(); one {
			return apps[app].Channels
		}
		for app, now := range apps {
			if e.Gates.Account(app) == k.Scope {
				sum += now.Channels
			}
		}
		return sum
	}
}
