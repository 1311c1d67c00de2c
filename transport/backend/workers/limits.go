package workers

import (
	"time"

	"innkeeper/raftstore/workers"
	"innkeeper/transport/limits"
)

// Usage returns an app's usage of a limit on worker groups.
func Usage(log Log, n limits.Name, app string) (usage int64) {
	var groups []workers.Group
	log.Read(func(s *workers.State) { groups = s.Groups(app) })
	for _, g := range groups {
		switch n {
		case limits.WorkerGroups:
			usage++
		case limits.Workers:
			usage += int64(g.Workers)
		default:
			usage += int64(g.Held)
		}
	}
	return usage
}

// ActiveApps returns, on the leader, the apps that have workers or have recently changed a group.
func (s *Service) ActiveApps() []string { return s.agenda.current() }

// usageOf returns the usage of a limit by an app or an account.
func (s *Service) usageOf(scope limits.Scope, n limits.Name) (sum int64) {
	for app := range s.cfg.Limiters.Apps(scope) {
		sum += Usage(s.cfg.Log, n, app)
	}
	return sum
}

// quotas returns the hard thresholds of a limit for an app and its account.
func (s *Service) quotas(app string, n limits.Name) (quotas []workers.Quota) {
	if !s.cfg.Limiters.Any() {
		return nil
	}
	for _, scope := range []limits.Scope{limits.AppScope(app), s.cfg.Limiters.Account(app)} {
		if hard := s.cfg.Limiters.Limit(limits.Key{Scope: scope, Name: n}).Hard; hard > 0 {
			quotas = append(quotas, workers.Quota{Scope: string(scope), Max: hard})
		}
	}
	return quotas
}

// joins reports whether the request is from a worker without a session. It has priority, so that the app's other traffic cannot keep it out.
func (c *call) joins() bool {
	var err error
	if c.worker != "" {
		c.cfg.Log.Read(func(s *workers.State) { _, _, err = s.Worker(c.id.App, c.group, c.worker) })
	}
	return err != nil
}

// admit refuses a worker's request if the app is over its request rate, except for the few that a session needs to survive.
func (c *call) admit() error {
	if c.overLimit == nil {
		return nil
	}
	var w workers.Worker
	var prefix string
	var err error
	c.cfg.Log.Read(func(s *workers.State) { w, prefix, err = s.Worker(c.id.App, c.group, c.worker) })
	if err != nil || !c.allows(c.id, prefix) {
		return c.overLimit.Info()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.leases.Exempt(w.Session, time.Now(), time.Duration(w.LeaseMs)*time.Millisecond/RenewalsPerLease) {
		return c.overLimit.Info()
	}
	return nil
}

// add applies a command that creates a group or a worker, unless a limit is reached. exists reports whether a concurrent request has
// already created it.
func (c *call) add(n limits.Name, command workers.Command, exists func(*workers.State) bool) error {
	quotas, limiters := c.quotas(c.id.App, n), c.cfg.Limiters
	if len(quotas) == 0 {
		return c.apply(command)
	}
	select {
	case c.adding <- struct{}{}:
		defer func() { <-c.adding }()
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
	var repeated bool
	c.cfg.Log.Read(func(s *workers.State) { repeated = exists(s) })
	for _, q := range quotas {
		scope := limits.Scope(q.Scope)
		if !repeated && c.usageOf(scope, n) >= q.Max {
			limiters.Refused(limits.Key{Scope: scope, Name: n})
			return (&limits.Refusal{Name: n, Scope: scope, Hard: q.Max}).Info()
		}
	}
	return c.apply(command)
}
