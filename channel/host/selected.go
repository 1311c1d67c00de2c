package host

import "innkeeper/channel"

// CountSelected returns how many messages an erasure would remove from the memory of this node's own channels, by channel name.
func (h *Host) CountSelected(f channel.Forgotten) map[string]int {
	var selected []*activation
	h.eachPartition(func(p *partition) {
		p.channels.ofApp(f.App, func(a *activation) bool {
			if f.In(a.state.App(), a.state.Name()) {
				selected = append(selected, a)
			}
			return true
		})
	})
	counts := map[string]int{}
	for _, a := range selected { // without the partition's lock, because histories can be long
		a.mu.Lock()
		if n := a.state.History().CountSelected(&f); n > 0 {
			counts[a.state.Name()] = n
		}
		a.mu.Unlock()
	}
	return counts
}
