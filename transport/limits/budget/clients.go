package budget

import (
	"math"
	"slices"
	"strings"
	"time"

	"innkeeper/transport/limits/resources"
)

// Connections and subscriptions stay on the node that has accepted them, so each node divides their memory locally.

const (
	// An app whose clients hold more than smallClientShare of the node's limit leaves clientReserve of it to smaller ones.
	smallClientShare = 1.0 / 256
	clientReserve    = resources.ClientReserve
	// An account that holds no more than starterClientShare of smallClientShare may use all of that reserve.
	starterClientShare = 1.0 / 32
	// An app counts as full for refusedFor after one of its clients was refused. That is logged every warnEvery.
	refusedFor = 10 * time.Second
	warnEvery  = time.Minute
)

// clientMemory is what the clients of each app hold on this node, as of the last plan.
type clientMemory struct {
	apps     map[string]int64
	accounts []int64  // by their numbers in plan.index
	limit    int64    // of the node; 0 if it has none, or if no other app could use the memory
	full     []string // apps that were refused recently, sorted
}

// roomNeeded returns how much memory must be left for new clients, so that an app may add one. These are dynamic thresholds, as for
// channels. That of an account is higher, so that its small apps find room after its largest one is refused.
func roomNeeded(app, account, limit int64) int64 {
	switch part := float64(account) / (smallClientShare * float64(limit)); {
	case part <= starterClientShare:
		return 0 // only the Guard refuses it
	case part <= 1: // like plan.starter, so that a few growing accounts cannot use up the reserve
		return int64(math.Sqrt(part) * clientReserve * float64(limit))
	}
	needed := max(app/alpha, account/(2*alpha))
	if float64(app) > smallClientShare*float64(limit) {
		needed = max(needed, int64(clientReserve*float64(limit)))
	}
	return needed
}

// AdmitClient reports whether an app whose clients hold some bytes on this node may add a connection or a subscription. It refuses the
// largest apps before the node has to refuse everybody. more is the size of the addition, unless the Guard has already admitted it.
func (m *Manager) AdmitClient(app string, held, more int64) bool {
	v := m.view.Load()
	if v == nil || v.clients.limit == 0 {
		return true
	}
	var siblings int64
	if i, ok := v.index.sharedAccount(app); ok {
		siblings = v.clients.accounts[i] - v.clients.apps[app]
	}
	room := m.cfg.Guard.ClientRoom()
	if float64(held) > smallClientShare*float64(v.clients.limit) {
		room = m.cfg.Guard.LargeAppRoom()
	}
	needed := roomNeeded(held, held+siblings, v.clients.limit)
	if needed > 0 && !m.pressed.Load() { // it depends on the account's other apps
		m.pressed.Store(true)
	}
	if room < needed {
		m.countRefusal(app)
		m.clientsRefused.Store(strings.Clone(app), time.Now())
		return false
	}
	m.cfg.Guard.Spend(more)
	return true
}

func (p *planner) measureClients(now time.Time, apps map[string]int64, index *tenantIndex) clientMemory {
	c := clientMemory{apps: apps}
	if p.self.Limit == 0 || index.apps <= 1 {
		return c
	}
	c.limit, c.accounts = p.self.Limit, make([]int64, len(index.ofAccount))
	for app, bytes := range apps {
		c.accounts[index.ofApp[app]] += bytes
	}
	for app, at := range p.clientsRefused.Range {
		if now.Sub(at.(time.Time)) < refusedFor {
			c.full = append(c.full, app.(string))
		} else {
			p.clientsRefused.CompareAndDelete(app, at)
		}
	}
	if slices.Sort(c.full); len(c.full) > 0 && now.Sub(p.clientsWarned) >= warnEvery {
		p.clientsWarned = now
		p.cfg.Logger.Warn("rejecting the new connections and subscriptions of apps that have used up their share of this node's memory; add memory or nodes",
			"apps", c.full)
	}
	return c
}

// AppsRefusingClients lists the apps whose new connections and subscriptions this node has recently refused, sorted.
func (m *Manager) AppsRefusingClients() []string {
	if v := m.view.Load(); v != nil {
		return v.clients.full
	}
	return nil
}
