package clock

import (
	"log/slog"
	"time"
)

const (
	// WarnAbove is the offset above which a clock is reported as wrong.
	WarnAbove = time.Second
	// warnEvery is the interval at which a warning is repeated while its cause persists.
	warnEvery = 10 * time.Minute
)

// reporter logs when clocks become wrong and when they recover.
type reporter struct {
	log      *slog.Logger
	node     string
	wrong    map[string]time.Time // time of the last warning, by node
	disagree time.Time            // time of the last warning that there is no agreement; zero while there is one
}

func (r *reporter) report(offsets map[string]time.Duration, synchronized bool, now time.Time) {
	if !synchronized {
		if r.disagree.IsZero() || now.Sub(r.disagree) >= warnEvery {
			r.disagree = now
			r.log.Warn("no majority of the nodes' clocks agrees, so expiry is delayed; check time synchronization (NTP) on all nodes", "offsets", offsets)
		}
		return
	}
	if !r.disagree.IsZero() {
		r.disagree = time.Time{}
		r.log.Info("a majority of the nodes' clocks agrees again")
	}
	wrong := map[string]time.Time{}
	for node, offset := range offsets {
		warned, was := r.wrong[node]
		switch {
		case was && offset.Abs() <= Tolerance:
			r.log.Info("clock matches cluster time again", "clock_of", node)
		case was && now.Sub(warned) < warnEvery:
			wrong[node] = warned
		case was || offset.Abs() > WarnAbove:
			wrong[node] = now
			message := "clock of another node differs from cluster time; check time synchronization (NTP) on that node"
			if node == r.node {
				message = "clock of this node differs from cluster time, which is used instead; check time synchronization (NTP)"
			}
			r.log.Warn(message, "clock_of", node, "offset", offset.Round(time.Millisecond))
		}
	}
	r.wrong = wrong
}
