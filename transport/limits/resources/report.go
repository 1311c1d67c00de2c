package resources

import (
	"log/slog"
	"time"
)

const (
	reportEvery = time.Minute      // while refusals go on
	reportAfter = 10 * time.Second // without any, they are over
)

// report logs refusals for want of a resource: the first at once, then how many there were.
type report struct {
	what string

	refusing bool
	counted  uint64    // refusals that were seen
	told     uint64    // of them, logged
	at, last time.Time // of the last line, of the last refusal
}

// update is called each second with the number of refusals so far.
func (r *report) update(log *slog.Logger, now time.Time, short bool, refused uint64, attrs ...any) {
	if refused != r.counted || short {
		r.last = now
	}
	r.counted = refused
	switch {
	case !r.refusing && refused != r.told:
		log.Warn("rejecting clients: the node is running out of "+r.what, append(attrs, "refused", refused-r.told)...)
	case r.refusing && now.Sub(r.last) >= reportAfter:
		log.Info("accepting clients again: the node has "+r.what, append(attrs, "refused", refused-r.told)...)
		r.refusing, r.told = false, refused
		return
	case r.refusing && refused != r.told && now.Sub(r.at) >= reportEvery:
		log.Warn("still rejecting clients: the node is running out of "+r.what, append(attrs, "refused", refused-r.told)...)
	default:
		return
	}
	r.refusing, r.told, r.at = true, refused, now
}
