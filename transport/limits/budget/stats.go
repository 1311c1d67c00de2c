package budget

import (
	"slices"
	"sync/atomic"
)

// AppStats describes one app's memory on this node.
type AppStats struct {
	Owned, Replica int64
	Clients        int64  // connections and subscriptions
	AtShare        bool   // the app has used up its share of the cluster's memory
	Refused        uint64 // by this node, for lack of memory or by the retainedBytes limit
}

// Stats returns the apps that hold memory on this node or were refused by it.
func (m *Manager) Stats() map[string]AppStats {
	stats := map[string]AppStats{}
	if v := m.view.Load(); v != nil {
		for app, local := range v.local {
			stats[app] = AppStats{Owned: local.Owned, Replica: local.Replica, AtShare: v.atShare(app)}
		}
		for app, bytes := range v.clients.apps {
			s := stats[app]
			s.Clients, s.AtShare = bytes, s.AtShare || slices.Contains(v.clients.full, app)
			stats[app] = s
		}
	}
	m.refused.Range(func(app, count any) bool {
		s := stats[app.(string)]
		s.Refused = count.(*atomic.Uint64).Load()
		stats[app.(string)] = s
		return true
	})
	return stats
}

// Retained returns the bytes that each app retains in the cluster, without replicas. The caller must not modify the map.
func (m *Manager) Retained() map[string]int64 {
	if v := m.view.Load(); v != nil {
		return v.retained
	}
	return nil
}

// AppsAtShare lists the apps that have used up their share of the cluster's memory, sorted.
func (m *Manager) AppsAtShare() []string {
	if v := m.view.Load(); v != nil {
		return v.appsAtShare()
	}
	return nil
}
