package frame

// WithKnownRefusal returns m in a form that the receiving node can explain to its client. Nodes before level 3 would report the
// storage refusals as internal errors, and nodes before level 4 those for memory, so they receive Busy.
// peerLevel is called only for those refusals. m is not modified.
func WithKnownRefusal(m ToGateway, peerLevel func() int) ToGateway {
	m = withKnownReadFailure(m, peerLevel)
	if p, ok := m.(*Published); ok && p.Refusal == TooFewReplicas && peerLevel() < Level4 {
		return &Published{Req: p.Req, Refusal: Busy}
	}
	if h, ok := m.(*HistoryResult); ok && h.Refusal == Damaged && peerLevel() < Level3 {
		busy := *h
		busy.Refusal = Busy
		return &busy
	}
	if r, ok := m.(*Refused); ok && r.Why == MemoryShare && peerLevel() < Level4 {
		busy := *r
		busy.Why = Busy
		return &busy
	}
	p, ok := m.(*Published)
	if !ok || p.Refusal.level() == 0 || peerLevel() >= p.Refusal.level() {
		return m
	}
	busy := *p
	busy.Refusal = Busy
	return &busy
}

// withKnownReadFailure gives a node below level 9 the refusals that it expects when stored messages cannot be read: StoreUnavailable for
// a publish, and Busy for a query, which it then repeats.
func withKnownReadFailure(m ToGateway, peerLevel func() int) ToGateway {
	older := func(why Refusal) bool { return (why == CopiesDown || why == StoreUnavailable) && peerLevel() < Level9 }
	switch m := m.(type) {
	case *Published:
		if older(m.Refusal) {
			return &Published{Req: m.Req, Refusal: StoreUnavailable}
		}
	case *HistoryResult:
		if older(m.Refusal) {
			return &HistoryResult{Req: m.Req, Refusal: Busy}
		}
	case *QueryResult:
		if older(m.Refusal) {
			return &QueryResult{Req: m.Req, Refusal: Busy}
		}
	case *PresencePage:
		if older(m.Refusal) {
			return &PresencePage{Req: m.Req, Refusal: Busy}
		}
	}
	return m
}

// level returns the feature level that introduced a refusal, or 0 if every node knows it.
func (r Refusal) level() int {
	switch {
	case r == MemoryShare || r == RetainedLimit:
		return Level4
	case r >= DiskFull && r <= Damaged:
		return Level3
	}
	return 0
}
