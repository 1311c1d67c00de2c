package history

// purge drops a history that has nothing later than a deleted app's end, including its stream and the IDs by which it recognizes retries.
// A later app with the same ID then starts with an empty channel. Otherwise the history belongs to that later app, and stays.
func (b *buffer) purge(untilMs int64) {
	if b.pending() || b.latestMs() > untilMs {
		return
	}
	b.drop(len(b.entries))
	b.oldIDs, b.loaded, b.stream, b.survivors = nil, nil, nil, nil
}

// latestMs returns the time of the newest publish of which the history has a trace.
func (b *buffer) latestMs() (ms int64) {
	if n := len(b.entries); n > 0 {
		return b.entries[n-1].timeMs()
	}
	if n := b.oldIDs.len(); n > 0 {
		ms = b.oldIDs.list[n-1].stamp.UnixMs()
	}
	if st := b.stream; st != nil {
		ms = max(ms, st.observed.UnixMs())
	}
	return ms
}
