package channel

// A planned move finds its old owner alive. The barrier is the same as after a death: the new owner serves when all
// gateways have registered with it. What the old owner adds is what only it knows, and what would take time to fetch:
// the history, which the new owner has been sent as its follower before the move, and the remains of what ran out.

// Prepared says whether a node has an in-sync replica of a partition that is owned here under this epoch. It is true when there
// is nothing to wait for.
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
	case p.at != serving || p.tenure.epoch != epoch:
		return false
	}
	return p.tenure.sender.InSync(node)
}

// Opened says whether a partition is served here under this epoch, or is another's by now.
func (h *Host) Opened(part uint32, epoch uint64) bool {
	l := h.layout.Load()
	if int64(part) >= int64(len(l.parts)) {
		return true
	}
	p := &l.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known > epoch || p.at == serving && p.tenure.epoch == epoch
}
