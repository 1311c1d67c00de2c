package events

import (
	"context"
	"time"

	"innkeeper/transport/dispatch"
)

func (c *Config) restores() dispatch.Restores { return dispatch.Restores{Log: c.Parked} }

// openRestoreGap queues the marker of a restore, unless another marker is still waiting. No event is read before both are accepted.
func (d *driver) openRestoreGap(now time.Time) {
	if d.restoreDue && d.queue.gap.marker == nil {
		d.queue.gap.open(now, dispatch.RestoreGap(d.restore), d.Rule.App)
		d.restoreDue = false
	}
}

// recordRestore commits that the target has accepted that marker. If the session ends first, the next one repeats the marker.
func (d *driver) recordRestore() {
	d.recording = true
	d.Go(func() error {
		return d.config.retry(d.Ctx, "record a gap marker", func(ctx context.Context) error {
			return d.config.restores().Record(ctx, &d.Rule, d.restore)
		})
	}, func(time.Time, error) { d.recording = false })
}
