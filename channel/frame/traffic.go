package frame

import (
	"slices"
	"time"
)

// TrafficWindow is the period that a Traffic covers.
const TrafficWindow = 10 * time.Second

// Traffic is what was published on a channel during the last TrafficWindow. Bytes are counted as by Size.
type Traffic struct{ Messages, Bytes uint64 }

func (m *ListResult) hasTraffic() bool {
	return slices.ContainsFunc(m.Channels, func(l Listed) bool { return l.Traffic != Traffic{} })
}

// traffic writes the level 3 extension of a ListResult: one pair of numbers per channel.
func (w *writer) traffic(m *ListResult) {
	if !m.hasTraffic() {
		return
	}
	start := w.beginExtension()
	for i := range m.Channels {
		w.uint(m.Channels[i].Traffic.Messages)
		w.uint(m.Channels[i].Traffic.Bytes)
	}
	w.endSized(start)
}

func (r *reader) traffic(m *ListResult) {
	for i := range m.Channels {
		m.Channels[i].Traffic = Traffic{Messages: r.uint(), Bytes: r.uint()}
	}
}
