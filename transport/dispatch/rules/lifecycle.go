package rules

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/gateway"
)

// Gateway publishes on metachannels.
type Gateway interface {
	QueryRegion(ctx context.Context, app, name, region string) (frame.QueryResult, error)
	PublishMeta(ctx context.Context, app, meta, event, id string, data any) error
	Announce(app, meta, event string, data any)
}

// Lifecycle brings openings and closings of channels to the apps' metachannels. The log has them for the apps that ask for
// it in the configuration, for those with a rule that does, and, where anybody may make apps, for those that were made.
type Lifecycle struct {
	// Of reports whether the log has openings and closings of an app's channels.
	Of      func(app string) bool
	AppsAPI bool // anybody may make apps
	Gateway func() Gateway
	Site    func() string // the name of this cluster towards clients and backends
}

// Feed is the rule that does it: like a webhook it has a cursor in the log, so that no event is lost, and the ids of events
// make one that is published again the same message.
func (l *Lifecycle) Feed() dispatch.Rule {
	return dispatch.Rule{ID: "[meta]" + gateway.MetaChannelLifecycle, Source: dispatch.SourceChannelLifecycle, Deliver: l.deliver}
}

// deliver publishes a batch: the events of a channel in order, those of different channels side by side.
func (l *Lifecycle) deliver(ctx context.Context, events []dispatch.Event) error {
	type place struct{ app, channel string }
	var order []place
	byChannel := map[place][]dispatch.Event{}
	for _, e := range events {
		if !l.Of(e.App) {
			continue // the log has it for the sake of a rule about occupancy
		}
		p := place{e.App, e.Channel}
		if byChannel[p] == nil {
			order = append(order, p)
		}
		byChannel[p] = append(byChannel[p], e)
	}
	failures := make([]error, len(order))
	var wg sync.WaitGroup
	for i, p := range order {
		wg.Go(func() {
			for _, e := range byChannel[p] {
				if failures[i] = l.publish(ctx, &e); failures[i] != nil {
					return
				}
			}
		})
	}
	wg.Wait()
	return errors.Join(failures...)
}

func (l *Lifecycle) publish(ctx context.Context, e *dispatch.Event) error {
	var counts frame.Counts
	active, region := e.Kind == dispatch.Opened || e.Kind == dispatch.RegionActive, e.User
	if active {
		r, err := l.Gateway().QueryRegion(ctx, e.App, e.Channel, region)
		if err != nil {
			return err
		}
		counts = r.Counts
	}
	d := gateway.DetailsOf(e.Channel, l.Site(), active, &counts)
	d.Region = cmp.Or(region, d.Region)
	return l.Gateway().PublishMeta(ctx, e.App, gateway.MetaChannelLifecycle, "channel."+e.Kind.String(), e.ID, d)
}

// ReportRule reports on an app's [meta]log that one of its rules fails; nil: that it no longer does.
func (l *Lifecycle) ReportRule(app, rule string, failure error) {
	if app == "" {
		return
	}
	name, data := "rule.recovered", report{"info", time.Now().UnixMilli(), rule, "the target accepts events again"}
	if failure != nil {
		name, data.Level = "rule.failed", "error"
		data.Message = "the target does not accept events; retrying until it does: " + failure.Error()
	}
	l.Gateway().Announce(app, gateway.MetaLog, name, data)
}

// report is the data of an event on [meta]log about a rule.
type report struct {
	Level   string `json:"level"`
	Time    int64  `json:"time"` // Unix milliseconds
	Rule    string `json:"rule"`
	Message string `json:"message"`
}
