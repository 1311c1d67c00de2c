package stored

import (
	"math"
	"sync/atomic"
	"time"

	"innkeeper/archive"
)

const (
	// reclaimEvery is the interval between compactions of deleted and expired messages.
	reclaimEvery = 20 * time.Second
	// reclaimBudget limits the time per interval that is spent on tables with little garbage, unless the disk is filling up.
	reclaimBudget = time.Second

	// scrubRate is the read rate of a scrub in bytes per second.
	scrubRate = 8 << 20
	// The pause between two scrubs is scrubIdle times the duration of the last one, within these limits.
	scrubIdle     = 100
	scrubMinPause = time.Minute
	scrubMaxPause = 24 * time.Hour
)

// maintenanceCounts are the metrics of the background tasks.
type maintenanceCounts struct {
	scrubbed   atomic.Int64 // bytes
	scrubbedAt atomic.Pointer[time.Time]
}

func (c *maintenanceCounts) scrubAge() time.Duration {
	if at := c.scrubbedAt.Load(); at != nil {
		return time.Since(*at)
	}
	return 0
}

// maintainer schedules compactions and scrubs.
type maintainer struct {
	*env
	space *spaceMonitor

	counts maintenanceCounts
}

// reclaimSpace returns the space of deleted messages to the file system until the node stops.
func (mt *maintainer) reclaimSpace(s *archive.Store) {
	for {
		if _, total, err := mt.free(s); err == nil {
			mt.logFailure("allocating the ballast file failed", s.GrowBallast(share(total, roomWarned)))
		}
		if !mt.pause(reclaimEvery) {
			return
		}
		budget := reclaimBudget
		if h := mt.space.Health(); h.Full || h.Free < share(h.Total, roomWarned) {
			budget = math.MaxInt64
		}
		mt.logFailure("compacting deleted messages failed and will be retried", s.Reclaim(mt.life, budget))
	}
}

// scrub verifies the store's files periodically, so that corruption is found while another node still has an intact copy.
func (mt *maintainer) scrub(s *archive.Store) {
	mt.counts.scrubbedAt.Store(new(time.Now()))
	for pause := scrubMinPause; mt.pause(pause); {
		began, unpaced := time.Now(), 0
		err := s.Scrub(mt.life, func(bytes int) error {
			mt.counts.scrubbed.Add(int64(bytes))
			if unpaced += bytes; unpaced >= scrubRate/32 {
				mt.pause(time.Duration(unpaced) * time.Second / scrubRate)
				unpaced = 0
			}
			return mt.life.Err()
		})
		mt.logFailure("scrubbing the message store failed and will be retried", err)
		if pause = scrubMinPause; err == nil {
			mt.counts.scrubbedAt.Store(new(time.Now()))
			pause = min(max(scrubIdle*time.Since(began), scrubMinPause), scrubMaxPause)
		}
	}
}
