package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/dispatch/target"
)

// sink encodes the events of one rule and sends them to its target. send and deliver are safe for concurrent use.
type sink struct {
	config   *Config
	rule     *Rule
	codec    codec
	target   target.Target // nil if the rule has a Deliver function
	attempts *AttemptLog   // may be nil
}

// openSink returns the sink of a validated rule. It does not connect before the first batch.
func openSink(c *Config, r *Rule, attempts *AttemptLog) (s *sink, err error) {
	s = &sink{config: c, rule: r, codec: formats[r.Format].codec, attempts: attempts}
	switch {
	case r.Deliver != nil:
	case r.Kind != nil:
		s.target, err = r.Kind.Open(target.Config{
			App: r.App, Rule: r.ID, URL: r.URL, Settings: r.Settings, Headers: r.Headers, TLS: r.TLS, Timeout: r.Timeout, Lanes: r.Lanes,
			Dial: target.DialFunc(c.Dial), Logger: c.Logger, Occupied: s.occupied,
		})
	case r.grpc():
		s.target, err = newGRPCTarget(c, r)
	default:
		s.target, err = newWebhook(c, r)
	}
	return s, err
}

// occupied returns the occupied channels that match the rule.
func (s *sink) occupied(ctx context.Context) (target.Snapshot, error) {
	if s.config.Occupied == nil {
		return target.Snapshot{}, errors.New("the set of occupied channels is not available to this rule")
	}
	snapshot, err := s.config.Occupied(ctx, s.rule.App)
	if pattern := s.rule.Channels; pattern != nil {
		snapshot.Channels = slices.DeleteFunc(snapshot.Channels, func(c target.OccupiedChannel) bool { return !pattern.MatchString(c.Name) })
	}
	return snapshot, err
}

// send delivers events of the partition log. It returns nil if the target accepted all of them.
func (s *sink) send(ctx context.Context, events []Event) error {
	if s.rule.Deliver != nil {
		ctx, cancel := context.WithTimeout(ctx, s.rule.Timeout)
		defer cancel()
		return s.rule.Deliver(ctx, events)
	}
	items, err := s.items(ctx, events)
	if err != nil {
		return err
	}
	return s.deliver(ctx, items, events)
}

// items encodes events of the partition log.
func (s *sink) items(ctx context.Context, events []Event) ([]Item, error) {
	items := make([]Item, len(events))
	for i := range events {
		e := &events[i]
		var counts frame.Counts
		if s.rule.Format == Ably && e.Kind == Opened && s.config.Counts != nil {
			var err error
			if counts, err = s.config.Counts(ctx, e.App, e.Channel); err != nil {
				return nil, fmt.Errorf("cannot read the occupancy of %q: %w", e.Channel, err)
			}
		}
		it := s.codec.event(s.rule, e, &counts)
		it.ID, it.Channel, it.Seq, it.Event, it.TimestampMs = e.ID, e.Channel, e.Seq, e.Kind.String(), e.TimeMs
		items[i] = it
	}
	return items, nil
}

// deliver sends items and records the attempt. ids has the ID, the channel and the trace of each item.
func (s *sink) deliver(ctx context.Context, items []Item, ids []Event) (err error) {
	omitted := func(it Item) bool { return it.Omit }
	if slices.ContainsFunc(items, omitted) {
		if items = slices.DeleteFunc(slices.Clone(items), omitted); len(items) == 0 {
			return nil
		}
	}
	trace := traceRequest(s.config.Tracer, s.rule, ids)
	defer func() { trace.end(err) }()
	records := s.records(items, ids)
	trace.inject(records)
	var response Response
	start, began := s.config.Clock.Now(), time.Now()
	err = s.target.Send(context.WithValue(ctx, responseKey{}, &response), records)
	if e, ok := errors.AsType[*target.Error](err); ok && s.rule.batched() {
		e.Record = nil // the record is the whole batch
		if e.Class == target.TooLarge && len(items) == 1 {
			e.Record = new(items[0].record(s.rule))
			e.Err = fmt.Errorf("rejected a single event, a request of %d bytes; raise the target's limit on request bodies: %w", len(records[0].Body), e.Err)
		}
	}
	if ctx.Err() == nil {
		a := NewAttempt(start, time.Since(began), response, err)
		a.Events, a.EventID, a.Channel = len(items), items[0].ID, items[0].Channel
		s.attempts.Add(a)
	}
	return err
}

// records converts items to what the target receives. See Rule.batched.
func (s *sink) records(items []Item, ids []Event) []target.Record {
	if s.rule.batched() {
		record := s.codec.batch(s.rule, s.site(), items)
		record.ID, record.Source = batchID(s.rule.Cursor(), ids), s.rule.Source
		return []target.Record{record}
	}
	site, records := s.site(), make([]target.Record, len(items))
	for i := range items {
		records[i] = items[i].record(s.rule)
		s.codec.single(s.rule, site, &items[i], &records[i])
	}
	return records
}

// record returns the item's metadata as a JSON record without a body.
func (it *Item) record(r *Rule) target.Record {
	return target.Record{
		ID: it.ID, Channel: it.Channel, Source: r.Source, Type: cmp.Or(it.Event, it.Name), Seq: it.Seq, TimeMs: it.TimestampMs,
		ContentType: jsonType, Message: it.Message,
	}
}

func (s *sink) site() string {
	if s.config.Site == nil {
		return ""
	}
	return s.config.Site()
}

// run does the target's background work, if it has any, until ctx ends.
func (s *sink) run(ctx context.Context) {
	if runner, ok := s.target.(target.Runner); ok {
		runner.Run(ctx)
	}
}

func (s *sink) close() {
	if s.target != nil {
		s.target.Close()
	}
}
