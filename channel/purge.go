package channel

// purge drops a history that has nothing later than a deleted app's end, including its stream and the IDs by which it recognizes retries.
// A later app with the same ID then starts with an empty channel. Otherwise the history belongs to that later app, and stays.
func (h *history) purge(untilMs int64) {
	if h.pending() || h.latestMs() > untilMs {
		return
	}
	h.drop(len(h.entries))
	h.old, h.older, h.stream, h.survivors = nil, nil, nil, nil
}

// latestMs returns the time of the newest publish of which the history has a trace.
func (h *history) latestMs() (ms int64) {
	if n := len(h.entries); n > 0 {
		return h.entries[n-1].timeMs()
	}
	if n := h.old.len(); n > 0 {
		ms = h.old.list[n-1].stamp.ms()
	}
	if st := h.stream; st != nil {
		ms = max(ms, st.observed.ms())
	}
	return ms
}

// ChannelsInUse counts the channels of an app that are open, occupied or have presence members on this node. settled is false while this
// node is taking over a partition, whose channels it may not know yet.
func (h *Host) ChannelsInUse(app string) (n int, settled bool) {
	settled = true
	l := h.layout.Load()
	for i := range l.parts {
		p := &l.parts[i]
		p.mu.Lock()
		settled = settled && p.at != rebuilding
		p.channels.all(func(a *activation) bool {
			if a.state.app == app {
				a.mu.Lock()
				if a.state.Open() || a.state.Occupied() || !a.state.present.idle() {
					n++
				}
				a.mu.Unlock()
			}
			return true
		})
		p.mu.Unlock()
	}
	return n, settled
}
