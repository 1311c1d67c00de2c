package history

import "innkeeper/channel/serial"

// purge drops the history of a deleted app, including its stream and the IDs by which it recognizes retries. A later app with the same ID
// then starts with an empty channel. A history in which that later app has published stays.
func (b *buffer) purge(f *Forgotten) {
	if ms, incarnation := b.latest(); b.pending() || incarnation > f.Incarnation || f.precedes(ms) {
		return
	}
	b.drop(len(b.entries))
	b.oldIDs, b.joinedIDs, b.loaded, b.stream, b.survivors = nil, nil, nil, nil, nil
}

// latest returns the time and the label of the newest publish of which the history has a trace.
func (b *buffer) latest() (ms int64, incarnation int) {
	if n := len(b.entries); n > 0 {
		return b.entries[n-1].timeMs(), serial.Incarnation(b.entries[n-1].kept.Serial)
	}
	if n := b.oldIDs.len(); n > 0 {
		ms, incarnation = b.oldIDs.list[n-1].stamp.UnixMs(), serial.Incarnation(b.oldIDs.list[n-1].series)
	}
	st := b.stream
	if st == nil {
		return ms, incarnation
	}
	if st.tip.d != nil {
		incarnation = max(incarnation, serial.Incarnation(st.tip.d.Serial))
	}
	if n := len(st.keys); n > 0 {
		incarnation = max(incarnation, serial.Incarnation(st.keys[n-1].d.Serial))
	}
	return max(ms, st.observed.UnixMs()), incarnation
}
