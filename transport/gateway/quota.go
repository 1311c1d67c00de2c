package gateway

import (
	"time"

	"innkeeper/transport/errcode"
	"innkeeper/transport/limits"
)

// A resumed connection can hit the limit while its old socket still counts, so it tries several times.
const (
	resumeQuotaTries = 5
	resumeQuotaPause = 500 * time.Millisecond
)

// admitConnection applies the app's connection rate and connection quota, which may require asking the leader. It counts an admitted
// connection, and closes a refused one.
func admitConnection(c *Conn) *errcode.Error {
	cfg, app := &c.g.cfg, c.Identity().App
	meter := c.g.meters.of(app)
	count := func() {
		c.meter = meter
		meter.connections.Add(1)
		meter.connects.Add(1)
	}
	c.limiter.gate = cfg.Gates.Of(app)
	var refusal Closure
	if !cfg.hasMemory(app, meter, 0) {
		refusal = Closure{Reason: CloseLimited, Err: errClientMemory, Reconnect: true}
	} else if r := c.limiter.gate.Spend(limits.ConnectionRate, 1); r != nil {
		refusal = Closure{Reason: CloseLimited, Err: r.Info(), Reconnect: true}
	} else if cfg.Purse == nil || !cfg.Purse.Limited(limits.Connections, app) {
		count()
	} else if refusal = reserveConnection(cfg, app, c.session.resumed); refusal.Err == nil {
		cfg.Purse.Settle(limits.Connections, app, count)
	}
	if refusal.Err != nil {
		meter.connectsRefused.Add(1)
		c.Close(refusal)
	}
	return refusal.Err
}

// reserveConnection obtains one unit of the connection quota. It returns the zero Closure on success.
func reserveConnection(cfg *Config, app string, resumed bool) Closure {
	verdict, scope := askQuota(cfg.Purse, app)
	for try := 1; resumed && try < resumeQuotaTries && verdict == limits.Full; try++ {
		time.Sleep(resumeQuotaPause)
		verdict, scope = askQuota(cfg.Purse, app)
	}
	switch verdict {
	case limits.Granted:
		return Closure{}
	case limits.Full:
		cfg.Gates.Refused(limits.Key{Scope: scope, Name: limits.Connections})
		// The leader counts the clients of a failed node until the failure is certain, so a resuming client may find room soon.
		return Closure{Reason: CloseLimited, Err: limitError(cfg.Gates, scope, limits.Connections), Reconnect: resumed}
	}
	return Closure{Reason: CloseLimited, Err: errcode.Errorf(errcode.Timeout, "the connection limit check timed out; reconnect"), Reconnect: true}
}

func askQuota(p *limits.Purse, app string) (verdict limits.Verdict, scope limits.Scope) {
	answered := make(chan struct{})
	p.Ask(time.Now(), limits.Connections, app, func(v limits.Verdict, s limits.Scope) {
		verdict, scope = v, s
		close(answered)
	})
	<-answered
	return verdict, scope
}

func limitError(gates *limits.Gates, scope limits.Scope, name limits.Name) *errcode.Error {
	return (&limits.Refusal{Name: name, Scope: scope, Hard: gates.Hard(scope, name)}).Info()
}
