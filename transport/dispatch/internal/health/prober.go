package health

import (
	"maps"
	"slices"
	"time"

	"innkeeper/transport/dispatch/target"
)

const (
	// probeInterval is the time between a rejection and an early probe.
	probeInterval = 100 * time.Millisecond
	// An error of the receiver's code can also mean an outage or overload. That is likely if channels with new events fail too, so each of
	// those takes a token from a bucket, and no probe is early while it is empty.
	crashProbeBurst  = 3
	crashProbeRefill = time.Minute
	// crashProbeInterval is the time between such an error and the early probe of a channel without a new event.
	crashProbeInterval = time.Second
	// probedMax bounds the channels that a Prober remembers, and so the early probes of one outage.
	probedMax = 256
)

// Prober chooses the probes of a target that has accepted nothing since a failure. A probe is a request with one channel. Only an accepted
// one tells a burst of rejected channels from an outage, so all other channels wait until one is found.
type Prober struct {
	probes      int
	probed      map[string]int  // the number of each channel's last probe
	exhausted   bool            // probed has overflowed
	repeated    map[string]bool // channels that were given a second early probe
	rejectedAt  time.Time       // zero unless the last failure was a rejection
	crashed     bool            // that rejection was not deliberate
	active      string          // the channel without a probe that has had the latest new event
	choseActive bool            // the first probe of that channel has begun since the last failure
	refilledAt  time.Time       // when that token bucket is full again
}

func (p *Prober) failed(now time.Time, err error) {
	e := target.Classify(err)
	if !Rejects(err) || e.Class == target.TooLarge && e.Record == nil {
		p.rejectedAt = time.Time{}
		return
	}
	if !e.Crashed && (p.crashed || p.rejectedAt.IsZero()) && p.probes > 0 {
		p.repeatProbes()
	}
	p.rejectedAt, p.crashed = now, e.Crashed
	if e.Crashed {
		p.spendToken(now)
	}
}

// repeatProbes is called when a deliberate rejection ends an outage, whose probes have shown nothing about their channels. Each channel gets
// only one more early probe, because a receiver can alternate between errors and rejections indefinitely.
func (p *Prober) repeatProbes() {
	if p.repeated == nil {
		p.repeated, p.exhausted = map[string]bool{}, false
	}
	for _, name := range slices.Sorted(maps.Keys(p.probed)) {
		if !p.repeated[name] && len(p.repeated) < probedMax {
			p.repeated[name] = true
			delete(p.probed, name)
		}
	}
}

func (p *Prober) tokenAt() time.Time {
	return p.refilledAt.Add(-(crashProbeBurst - 1) * crashProbeRefill)
}

// spendToken takes a token, if there is one, for a failed probe of the active channel.
func (p *Prober) spendToken(now time.Time) {
	if p.choseActive && !now.Before(p.tokenAt()) {
		p.refilledAt = Later(p.refilledAt, now).Add(crashProbeRefill)
	}
	p.choseActive = false
}

// Early returns when a channel may be probed regardless of the backoff. A target that rejects requests is running, so each channel gets one
// such probe. After an error of its code, they are less frequent.
func (p *Prober) Early(channel string) (at time.Time, ok bool) {
	switch {
	case p.rejectedAt.IsZero() || p.probed[channel] > 0:
		return time.Time{}, false
	case !p.crashed:
		return p.rejectedAt.Add(probeInterval), !p.exhausted
	case channel == p.active: // the bucket bounds these
		return Later(p.rejectedAt.Add(probeInterval), p.tokenAt()), true
	}
	return Later(p.rejectedAt.Add(crashProbeInterval), p.tokenAt()), !p.exhausted
}

// NoteEvent records that a channel has a new event.
func (p *Prober) NoteEvent(channel string) {
	if p.crashed && p.probed[channel] == 0 {
		p.active = channel
	}
}

// Choose returns the channel to probe now. waiting is not empty, ends with the most recently active channel, and may have repetitions.
//
// Recent activity is the best sign that the receiver still knows a channel. Three choices alternate, so that no pattern of rejected channels
// can hide the others: the newest channel that has had no probe, the newest one, and the one that has waited longest for a probe.
func (p *Prober) Choose(waiting []string) string {
	name := p.best(waiting)
	p.choseActive = p.choseActive || name == p.active && p.probed[name] == 0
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
