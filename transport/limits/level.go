package limits

import "time"

// Level says how close the usage of a limit is to its thresholds.
type Level uint8

// The levels.
const (
	Normal      Level = iota
	Approaching       // the soft threshold is reached
	Exceeded          // a request was refused, or the usage is above the hard threshold
)

var levels = [...]string{"calm", "approaching", "exceeded"}

func (l Level) String() string {
	if int(l) < len(levels) {
		return levels[l]
	}
	return levels[Normal]
}

const (
	// recoveryShare is the share of its threshold below which a value must fall to leave a level.
	recoveryShare = 0.9
	// recoveryDelay is how long it must stay there, so that a fluctuating value produces one event.
	recoveryDelay = time.Minute
)

// LevelTracker follows the level of one limit, which rises immediately and falls with a delay.
type LevelTracker struct {
	Level Level
	since time.Time // when the value fell below the level, or zero
}

// Observe takes the usage of a limit, and whether it has refused a request since the previous call. It reports whether the level has changed.
func (w *LevelTracker) Observe(now time.Time, l Limit, value int64, refused bool) (changed bool) {
	level, held := Normal, Normal // as it is, and as it would be with a little more
	within := func(threshold int64, share float64) bool {
		return threshold > 0 && float64(value) >= share*float64(threshold)
	}
	switch {
	case refused || l.Hard > 0 && value > l.Hard:
		level = Exceeded
	case within(l.Near(), 1):
		level = Approaching
	}
	switch {
	case level == Exceeded || within(l.Hard, recoveryShare) && w.Level == Exceeded:
		held = Exceeded
	case within(l.Near(), recoveryShare):
		held = Approaching
	}
	switch {
	case level > w.Level:
		w.Level, w.since = level, time.Time{}
		return true
	case max(level, held) >= w.Level:
		w.since = time.Time{}
		return false
	case w.since.IsZero():
		w.since = now
	}
	if now.Sub(w.since) < recoveryDelay {
		return false
	}
	w.Level, w.since = max(level, held), time.Time{}
	return true
}
