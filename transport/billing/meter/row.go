package meter

import "encoding/binary"

// Row is what was measured over some time.
type Row struct {
	Samples     int64 // 0: nothing was measured, and all else is 0
	Ms          int64 // how much time the samples stand for
	Channels    Gauge
	Connections Gauge
	Counters    Counters
	// ChannelsPeakAt and ConnectionsPeakAt are when each peak was first reached, in Unix seconds. They are 0 if the peak is 0, or if the
	// row was stored without them.
	ChannelsPeakAt, ConnectionsPeakAt int64

	composition string          // encoded; see Composition
	details     *fixtureDetails // nil in measured rows; never written to
}

// Gauge is what became of a number that goes up and down.
type Gauge struct {
	Min, Peak int64
	Area      int64 // the number × ms
}

// Mean is the time-weighted mean of a gauge of the row.
func (r *Row) Mean(g *Gauge) float64 {
	if r.Ms == 0 {
		return float64(g.Peak)
	}
	return float64(g.Area) / float64(r.Ms)
}

// Active says whether there is anything to tell.
func (r *Row) Active() bool {
	return r.Channels.Peak > 0 || r.Connections.Peak > 0 || r.Counters != Counters{}
}

// sample adds the gauges seen at atMs, which stand for a period of ms.
func (r *Row) sample(v Now, ms, atMs int64) {
	if v.Channels > r.Channels.Peak {
		r.ChannelsPeakAt, r.composition = atMs/1000, ""
	}
	if v.Connections > r.Connections.Peak {
		r.ConnectionsPeakAt = atMs / 1000
	}
	r.Channels.merge(&Gauge{v.Channels, v.Channels, v.Channels * ms}, r.Samples == 0)
	r.Connections.merge(&Gauge{v.Connections, v.Connections, v.Connections * ms}, r.Samples == 0)
	r.Samples++
	r.Ms += ms
}

// Merge makes the row stand for the time of o as well.
func (r *Row) Merge(o *Row) {
	r.Counters.Add(&o.Counters)
	if o.Samples == 0 {
		return
	}
	first := r.Samples == 0
	if o.details != nil {
		r.details = o.details.merged(r.details)
	}
	if o.Channels.Peak > r.Channels.Peak || o.Channels.Peak == r.Channels.Peak && o.ChannelsPeakAt < r.ChannelsPeakAt {
		r.ChannelsPeakAt, r.composition = o.ChannelsPeakAt, o.composition
	}
	if o.Connections.Peak > r.Connections.Peak || o.Connections.Peak == r.Connections.Peak && o.ConnectionsPeakAt < r.ConnectionsPeakAt {
		r.ConnectionsPeakAt = o.ConnectionsPeakAt
	}
	r.Channels.merge(&o.Channels, first)
	r.Connections.merge(&o.Connections, first)
	r.Samples += o.Samples
	r.Ms += o.Ms
}

func (g *Gauge) merge(o *Gauge, first bool) {
	if first {
		*g = *o
		return
	}
	g.Min, g.Peak, g.Area = min(g.Min, o.Min), max(g.Peak, o.Peak), g.Area+o.Area
}

// beyond says whether a number is more or less than all before.
func (g *Gauge) beyond(v int64) bool { return v < g.Min || v > g.Peak }

const rowVersion = 1

// append writes samples, ms, then min, peak and area of each gauge, then the counters.
func (r *Row) append(dst []byte) []byte { return r.appendWith(dst, nil) }

// appendWith is append with a seriesAttachment.
func (r *Row) appendWith(dst, attached []byte) []byte {
	for _, v := range [...]int64{
		rowVersion, r.Samples, r.Ms, r.Channels.Min, r.Channels.Peak, r.Channels.Area, r.Connections.Min, r.Connections.Peak, r.Connections.Area,
	} {
		dst = binary.AppendUvarint(dst, uint64(v))
	}
	extra := append(make([]uint64, 0, 2+numDetails), uint64(r.ChannelsPeakAt), uint64(r.ConnectionsPeakAt))
	if r.details != nil {
		extra = append(extra, r.details[:]...)
	}
	dst = r.Counters.append(dst, pieces(len(r.composition))+pieces(len(attached)), extra...)
	return appendAttachment(appendAttachment(dst, compositionAttachment, r.composition), seriesAttachment, attached)
}

func (r *reader) row() (w Row) {
	r.version(rowVersion)
	for _, v := range [...]*int64{
		&w.Samples, &w.Ms, &w.Channels.Min, &w.Channels.Peak, &w.Channels.Area, &w.Connections.Min, &w.Connections.Peak, &w.Connections.Area,
	} {
		*v = r.int()
	}
	var extra [2 + numDetails]uint64
	w.Counters = r.counters(extra[:]...)
	w.ChannelsPeakAt, w.ConnectionsPeakAt = int64(extra[0]), int64(extra[1])
	w.composition = string(r.attachment(compositionAttachment))
	if details := fixtureDetails(extra[2:]); details != (fixtureDetails{}) {
		w.details = new(details)
	}
	return w
}
