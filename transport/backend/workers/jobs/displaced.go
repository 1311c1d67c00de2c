package jobs

import (
	"context"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// Floors are times, and positions are serials. After the clock has gone back, serials are ahead of it, and the two cannot be compared. The
// channel's history then tells where a floor lies.

// isDisplaced reports whether a channel's latest serial is ahead of the clock, so that a time must be compared with those of its publishes.
// A time in the future has the wrong date itself, like the serials.
func (a *API) isDisplaced(latest string, ms int64) bool {
	nowMs := a.Keys.Clock.Now().UnixMilli()
	return serial.Parse(latest).AheadOf(nowMs) && ms <= nowMs
}

// lastBefore returns the serial of the last publish before a time if that serial is later than the time, and otherwise "".
func (a *API) lastBefore(ctx context.Context, app, channel, latest string, ms int64) (string, error) {
	if ms <= 1 || !a.isDisplaced(latest, ms) {
		return "", nil
	}
	return a.readLastBefore(ctx, app, channel, ms)
}

// lastOfBackup is lastBefore for the time of a restore. It also works after the clock has caught up.
func (a *API) lastOfBackup(ctx context.Context, app, channel, latest string, restoreMs int64) (string, error) {
	if a.AheadAtRestore != nil && a.AheadAtRestore(restoreMs) {
		return a.readLastBefore(ctx, app, channel, restoreMs)
	}
	return a.lastBefore(ctx, app, channel, latest, restoreMs)
}

func (a *API) readLastBefore(ctx context.Context, app, channel string, ms int64) (string, error) {
	q := frame.History{After: serial.Point(ms - 1).Position(), EndMs: ms - 1, Backwards: true, Limit: 1, Raw: true}
	page, err := a.Gateway.Channels().History(ctx, app, channel, q)
	if err != nil || len(page.Deliveries) == 0 {
		return "", err
	}
	return page.Deliveries[0].Serial, nil
}

// pastMisdated extends the end of a backup to the channel's last publish with a date in the future. Such a date does not tell whether the
// publish precedes the restore. The history does, because a restore leaves a gap in it.
func (a *API) pastMisdated(ctx context.Context, app, channel, latest string, end serial.Stamp) (serial.Stamp, error) {
	channels, nowMs := a.Gateway.Channels(), a.Keys.Clock.Now().UnixMilli()
	if !serial.Parse(latest).AheadOf(nowMs) {
		return end, nil
	}
	q := frame.History{After: end.Position(), StartMs: nowMs + serial.AheadTolerance.Milliseconds(), Backwards: true, Limit: 1, Raw: true}
	page, err := channels.History(ctx, app, channel, q)
	if err != nil || len(page.Deliveries) == 0 {
		return end, err
	}
	misdated := serial.Parse(page.Deliveries[0].Serial)
	since, err := channels.History(ctx, app, channel, frame.History{After: misdated.Position(), Limit: 1, Raw: true})
	if err != nil || since.Complete {
		return end, err
	}
	return misdated, nil
}

// raised moves a position up to a floor. latest is the channel's latest serial.
func (a *API) raised(ctx context.Context, app, channel, latest string, p position, floorMs int64) (position, error) {
	p = p.notBefore(floorMs)
	older, err := a.lastBefore(ctx, app, channel, latest, floorMs)
	if older != "" && !serial.Parse(older).Less(serial.PublishOf(p.After)) {
		p.After = older
	}
	return p, err
}
