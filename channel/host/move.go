package host

// A planned move uses the same barrier as a failover. In addition, the new owner already has the history as a replica, and the previous
// owner passes on its timers.

// Prepared reports whether a node has an in-sync replica of a partition that is owned here under an epoch. It is also true if there is nothing
// to wait for.
func (h *Host) Prepared(part uint32, epoch uint64, node string) bool {
	l := h.layout.Load()
	if int64(part) >= int64(len(l.parts)) {
		return true
	}
	p := &l.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case h.cfg.Hosts == nil || h.cfg.Replicas == 0 || epoch < p.known:
		return true
	case p.at != serving || p.term.epoch != epoch:
		return false
	}
	return p.term.sender.InSync(node)
}

// Opened reports whether a partition is served here under an epoch, or has a later one.
func (h *Host) Opened(part uint32, epoch uint64) bool {
	l := h.layout.Load()
	if int64(part) >= int64(len(l.parts)) {
		return true
	}
	p := &l.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known > epoch || p.at == serving && p.term.epoch == epoch
}
