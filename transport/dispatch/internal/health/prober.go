package health

import (
	"slices"
	"time"

	"innkeeper/transport/dispatch/target"
)

const (
	// probeInterval is the time between a rejection and an early probe.
	probeInterval = 100 * time.Millisecond
	// probedMax bounds the channels that a Prober remembers, and so the early probes of one outage.
	probedMax = 256
)

// Prober chooses the probes of a target that has accepted nothing since a failure. A probe is a request with one channel. Only an accepted
// one tells a burst of rejected channels from an outage, so all other channels wait until one is found.
type Prober struct {
	probes     int
	probed     map[string]int // the number of each channel's last probe
	exhausted  bool           // probed has overflowed
	rejectedAt time.Time      // zero unless the last failure was a deliberate rejection
}

func (p *Prober) failed(now time.Time, err error) {
	if e := target.Classify(err); !Rejects(err) || e.Crashed || e.Class == target.TooLarge && e.Record == nil {
		p.rejectedAt = time.Time{}
		return
	}
	if p.rejectedAt.IsZero() { // the probes during an outage have shown nothing about their channels
		clear(p.probed)
	}
	p.rejectedAt = now
}

// Early returns when a channel may be probed regardless of the backoff. A target that rejects requests deliberately is running, so each
// channel gets one such probe.
func (p *Prober) Early(channel string) (at time.Time, ok bool) {
	return p.rejectedAt.Add(probeInterval), !p.rejectedAt.IsZero() && !p.exhausted && p.probed[channel] == 0
}

// Choose returns the channel to probe now. waiting is not empty, ends with the most recently active channel, and may have repetitions.
//
// Recent activity is the best sign that the receiver still knows a channel. Three choices alternate, so that no pattern of rejected channels
// can hide the others: the newest channel that has had no probe, the newest one, and the one that has waited longest for a probe.
func (p *Prober) Choose(waiting []string) string {
	name := p.best(waiting)
	if p.probed == nil || len(p.probed) >= probedMax {
		p.probed, p.exhausted = map[string]int{}, p.probed != nil
	}
	p.probes++
	p.probed[name] = p.probes
	return name
}

func (p *Prober) best(waiting []string) string {
	if p.probes%3 != 2 {
		for _, name := range slices.Backward(waiting) {
			if _, early := p.Early(name); early || p.probes%3 == 0 && p.probed[name] == 0 {
				return name
			}
		}
	}
	if p.probes%3 == 1 {
		return waiting[len(waiting)-1]
	}
	if p.exhausted { // a large prime stride reaches every channel without a record of them
		return waiting[p.probes*7919%len(waiting)]
	}
	return slices.MinFunc(waiting, func(a, b string) int { return p.probed[a] - p.probed[b] })
}
