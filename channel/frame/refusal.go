package frame

// WithKnownRefusal returns m in a form that the receiving node can explain to its client. Nodes before level 3 would report the
// storage refusals as internal errors, so they receive Busy. peerLevel is called only for those refusals. m is not modified.
func WithKnownRefusal(m ToGateway, peerLevel func() int) ToGateway {
	if p, ok := m.(*Published); ok && p.Refusal == TooFewReplicas && peerLevel() < Level4 {
		return &Published{Req: p.Req, Refusal: Busy}
	}
	if h, ok := m.(*HistoryResult); ok && h.Refusal == Damaged && peerLevel() < Level3 {
		busy := *h
		busy.Refusal = Busy
		return &busy
	}
	p, ok := m.(*Published)
	if !ok || p.Refusal < DiskFull || p.Refusal > Damaged || peerLevel() >= Level3 {
		return m
	}
	busy := *p
	busy.Refusal = Busy
	return &busy
}
