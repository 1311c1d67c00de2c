package recorder

import (
	"context"
	"math"
	"slices"
	"time"

	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/meter"
)

// settleTimeout bounds one attempt to settle the saved reports.
const settleTimeout = 30 * time.Second

// run settles the saved usage that no leader will count, until ctx ends.
func (s *savedReports) run(ctx context.Context) {
	settle := s.recordDropped
	if s.r.c.DataDir == "" {
		settle = s.handOver
	}
	for {
		select {
		case <-s.due:
		case <-ctx.Done():
			return
		}
		attempt, cancel := context.WithTimeout(ctx, settleTimeout)
		err := settle(attempt)
		cancel()
		if err != nil && ctx.Err() == nil {
			s.r.c.Logger.Warn("saved usage is not recorded yet; retrying", "err", err)
		}
	}
}

// refusal has the apps of a saved report that no leader will count.
type refusal struct {
	savedReport
	apps map[string]meter.App
}

// recordDropped replaces the refused usage with gaps. It does not wait for the watermark, because statements are issued as soon as that advances.
func (s *savedReports) recordDropped(ctx context.Context) error {
	refusals := s.refusals()
	if len(refusals) == 0 {
		return nil
	}
	if err := s.r.Flusher.commitOnLeader(ctx); err != nil { // it may have counted that usage before it began to refuse it
		return err
	}
	if err := s.r.c.Log.ReadIndex(ctx); err != nil {
		return err
	}
	for _, refused := range refusals {
		if err := s.recordGap(ctx, refused); err != nil {
			return err
		}
	}
	return nil
}

func (s *savedReports) recordGap(ctx context.Context, refused refusal) error {
	var withTraffic []string
	isRefused := s.refuses(refused.savedReport)
	for id, app := range refused.apps {
		if !isRefused(id) { // this node's log was behind, and the app has moved back
			delete(refused.apps, id)
		} else if missing := s.r.Uncommitted(refused.Of, app); missing.Traffic() > 0 {
			withTraffic = append(withTraffic, id)
		}
	}
	if len(withTraffic) > 0 {
		if err := coverage.RecordDropped(ctx, s.r.c.Log, refused.period(), withTraffic, s.r.Watermark()); err != nil {
			return err
		}
		s.r.c.Logger.Warn("saved usage has expired, or its apps have changed owners; their reports are marked as incomplete",
			"until", time.UnixMilli(refused.SavedMs).UTC(), "apps", len(withTraffic), "example", withTraffic[0])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	refused.Apps = slices.DeleteFunc(refused.Apps, func(app meter.App) bool { return refused.apps[app.ID].ID != "" })
	return nil
}

func (s *savedReports) refusals() (list []refusal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, report := range s.loaded {
		apps, isRefused := map[string]meter.App{}, s.refuses(report)
		for _, app := range report.Apps {
			if isRefused(app.ID) {
				apps[app.ID] = app
			}
		}
		if len(apps) > 0 {
			list = append(list, refusal{report, apps})
		}
	}
	return list
}

// refuses returns a function that reports whether an app's uncommitted usage in a report needs a gap.
func (s *savedReports) refuses(report savedReport) func(app string) bool {
	c := &s.r.c
	if report.Expired(s.r.Watermark()) {
		return func(string) bool { return !report.Confirmed }
	}
	if c.Attributions != nil {
		c.Attributions.Book.Sync()
	}
	return func(app string) bool {
		return c.ownerChanged(app, meter.Period{FromMs: report.SavedMs, ToMs: math.MaxInt64})
	}
}
