package stored

import (
	"errors"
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
	surplus    atomic.Int64 // partitions removed
}

func (c *maintenanceCounts) scrubAge() time.Duration {
	if at := c.scrubbedAt.Load(); at != nil {
		return time.Since(*at)
	}
	return 0
}

// reclaimSpace returns the space of deleted messages to the file system until the node stops.
func (m *Messages) reclaimSpace(s *archive.Store) {
	for {
		if _, total, err := m.free(s); err == nil {
			m.logFailure("allocating the ballast file failed", s.GrowBallast(share(total, roomWarned)))
		}
		if !m.pause(reclaimEvery) {
			return
		}
		budget := reclaimBudget
		if h := m.Health(); h.Full || h.Free < share(h.Total, roomWarned) {
			budget = math.MaxInt64
		}
		m.logFailure("compacting deleted messages failed and will be retried", s.Reclaim(m.life, budget))
	}
}

// scrub verifies the store's files periodically, so that corruption is found while another node still has an intact copy.
func (m *Messages) scrub(s *archive.Store) {
	m.counts.scrubbedAt.Store(new(time.Now()))
	for pause := scrubMinPause; m.pause(pause); {
		began, unpaced := time.Now(), 0
		err := s.Scrub(m.life, func(bytes int) error {
			m.counts.scrubbed.Add(int64(bytes))
			if unpaced += bytes; unpaced >= scrubRate/32 {
				m.pause(time.Duration(unpaced) * time.Second / scrubRate)
				unpaced = 0
			}
			return m.life.Err()
		})
		m.logFailure("scrubbing the message store failed and will be retried", err)
		if pause = scrubMinPause; err == nil {
			m.counts.scrubbedAt.Store(new(time.Now()))
			pause = min(max(scrubIdle*time.Since(began), scrubMinPause), scrubMaxPause)
		}
	}
}

// logFailure logs the error of a background task. The archive logs damage itself.
func (m *Messages) logFailure(message string, err error) {
	if err != nil && m.life.Err() == nil && !errors.Is(err, archive.ErrDamaged) {
		m.Logger.Warn(message, "err", err)
	}
}
