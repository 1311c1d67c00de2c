package recorder

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/activeset"
	"innkeeper/transport/billing/meter"
)

// Requests counts the HTTP requests of all dialects by app. The zero value is ready, and it is safe for concurrent use.
type Requests struct {
	all    sync.Map // app → *requestCounters
	active activeset.Set[*requestCounters]
}

// requestCounters are those of one app.
type requestCounters struct {
	app      string
	counts   [2][3]atomic.Uint64 // by kind (others, tokens) and end (succeeded, failed, refused because of a limit)
	activity activeset.Member
}

// Count adds one request. limited means that apiRequestRate refused it.
func (r *Requests) Count(app string, forToken, failed, limited bool) {
	v, ok := r.all.Load(app)
	if !ok {
		app = strings.Clone(app)
		v, _ = r.all.LoadOrStore(app, &requestCounters{app: app})
	}
	kind, end := 0, 0
	if forToken {
		kind = 1
	}
	if limited {
		end = 2
	} else if failed {
		end = 1
	}
	n := v.(*requestCounters)
	n.counts[kind][end].Add(1)
	r.active.Use(n.app, n, &n.activity)
}

// Read returns the counters of the apps that have made a request within activeset.Linger. Call it periodically.
func (r *Requests) Read() map[string]meter.RequestCounts {
	apps := map[string]meter.RequestCounts{}
	for app, n := range r.active.All {
		o, t := &n.counts[0], &n.counts[1]
		apps[app] = meter.RequestCounts{
			Tokens: t[0].Load(), TokensFailed: t[1].Load(), TokensRefused: t[2].Load(),
			Others: o[0].Load(), OthersFailed: o[1].Load(), OthersRefused: o[2].Load(),
		}
	}
	r.active.Expire(time.Now(), nil)
	return apps
}
