package recorder

import (
	"maps"
	"slices"

	"innkeeper/transport/telemetry/meter"
)

// measure is what this boot has now.
func (r *Recorder) measure() *meter.Report {
	r.mu.Lock()
	r.n++
	report := &meter.Report{N: r.n}
	r.mu.Unlock()
	apps := map[string]*meter.App{}
	of := func(id string) *meter.App {
		if apps[id] == nil {
			apps[id] = &meter.App{ID: id}
		}
		return apps[id]
	}
	host := r.c.Host().Meter()
	report.Layout = host.Layout
	for _, p := range host.Partitions {
		report.Partitions = append(report.Partitions, meter.Partition{Part: p.Part, Epoch: p.Epoch, Open: p.Apps})
	}
	for id, n := range host.Opened {
		of(id).Counters[meter.ChannelsOpened] = n
	}
	r.c.RefusedChannels(func(app string, n uint64) { of(app).Counters[meter.ChannelsRefused] = n })
	for id, s := range r.c.Gateway().Metered() {
		a := of(id)
		a.Connections = s.Connections
		c := &a.Counters
		c[meter.ConnectionsOpened], c[meter.ConnectionsRefused], c[meter.ConnectionsFailed] = s.Connects, s.ConnectsRefused, s.ConnectsFailed
		c[meter.InboundRealtimeRefused], c[meter.InboundRealtimeFailed] = s.RealtimeRefused, s.RealtimeFailed
		c[meter.InboundRESTRefused], c[meter.InboundRESTFailed] = s.RESTRefused, s.RESTFailed
		c[meter.InboundRealtime], c[meter.InboundRealtimeBytes] = s.Realtime, s.RealtimeBytes
		c[meter.InboundREST], c[meter.InboundRESTBytes] = s.REST, s.RESTBytes
		c[meter.OutboundRealtime], c[meter.OutboundRealtimeBytes] = s.Out, s.OutBytes
	}
	for id, s := range r.c.Requests() {
		c := &of(id).Counters
		c[meter.TokenRequests], c[meter.TokenRequestsFailed] = s.Tokens, s.TokensFailed
		c[meter.APIRequests], c[meter.APIRequestsFailed] = s.Others, s.OthersFailed
		c[meter.TokenRequestsRefused], c[meter.APIRequestsRefused] = s.TokensRefused, s.OthersRefused
	}
	for _, id := range slices.Sorted(maps.Keys(apps)) {
		report.Apps = append(report.Apps, *apps[id])
	}
	return report
}
