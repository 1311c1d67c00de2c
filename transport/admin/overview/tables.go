package overview

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"

	"innkeeper/transport/admin"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/quota"
	"innkeeper/transport/dispatch"
)

// Events implements admin.LiveConfig.Events.
func (s *Service) Events(after uint64, limit int) (first, last uint64, events []admin.LiveEvent) {
	first, last, evs, err := s.c.Log.Events(after, limit)
	if err != nil && first > 0 {
		first, last, evs, err = s.c.Log.Events(first-1, limit)
	}
	if err != nil { // compacted once more in between: the next call sees
		return first, last, nil
	}
	evs = slices.DeleteFunc(evs, func(e dispatch.Event) bool { return e.App == "" }) // erased with their app
	return first, last, liveEvents(evs)
}

func liveEvents(evs []dispatch.Event) []admin.LiveEvent {
	events := make([]admin.LiveEvent, len(evs))
	for i, e := range evs {
		events[i] = admin.LiveEvent{Seq: e.Seq, ID: e.ID, App: e.App, Channel: e.Channel, Type: e.Kind.String(), TimeMs: e.TimeMs, Ends: e.Ends}
		events[i].LeftMs, events[i].Reason = e.Left.TimeMs, e.Left.Reason.String()
		if e.Kind == dispatch.RegionActive || e.Kind == dispatch.RegionInactive {
			events[i].Region = e.User
		}
		if e.Kind != dispatch.LimitNear && e.Kind != dispatch.LimitOver {
			continue
		}
		var n quota.Notice
		if err := json.Unmarshal([]byte(e.Limit), &n); err != nil {
			events[i].Channel = e.Limit
			continue
		}
		events[i].Note = n.String()
	}
	return events
}

// MeterRows implements admin.LiveConfig.Meter.
func (s *Service) MeterRows(of admin.MeterScope, unit string, limit int) ([]admin.MeterRow, error) {
	q := meter.Query{Series: meter.AccountSeries(cmp.Or(of.Account, authority.DefaultAccount)), ToMs: math.MaxInt64 - 1, Limit: limit}
	if of.Cluster {
		q.Series = meter.ClusterSeries
	} else if of.App != "" {
		q.Series = meter.AppSeries(of.App)
	}
	var err error
	if q.Unit, err = meter.ParseUnit(unit); err != nil {
		return nil, err
	}
	entries, _, err := s.c.Statistics(q)
	if err != nil {
		return nil, err
	}
	slices.Reverse(entries) // newest first, as they are asked for
	rows := make([]admin.MeterRow, len(entries))
	for i, e := range entries {
		gauge := func(g *meter.Gauge) admin.MeterGauge {
			return admin.MeterGauge{Min: g.Min, Mean: e.Row.Mean(g), Peak: g.Peak}
		}
		rows[i] = admin.MeterRow{StartMs: e.StartMs, AsOfMs: e.AsOfMs, Lost: e.Lost, Channels: gauge(&e.Row.Channels), Connections: gauge(&e.Row.Connections)}
	}
	return rows, nil
}
