package channel

import (
	"slices"
	"time"

	"innkeeper/channel/event"
	"innkeeper/channel/frame"
)

// GatewayRegions has the region of each gateway. It is immutable, and nil in a cluster without regions.
type GatewayRegions map[Gateway]string

func (r *GatewayRegions) of(g Gateway) string {
	if r == nil {
		return ""
	}
	return (*r)[g]
}

// SetRegions sets the regions of the live gateways. Call it before SetMembers, so that no registration is counted without its region.
func (h *Host) SetRegions(byGateway map[frame.GatewayID]string) {
	regions := make(GatewayRegions, len(byGateway))
	for id, region := range byGateway {
		regions[h.gateway(id)] = region
	}
	if len(regions) == 0 {
		h.regions.Store(nil)
		return
	}
	h.regions.Store(&regions)
}

// regionTracker keeps the set of a channel's active regions in the partition log equal to the regions whose gateways hold the channel.
// A region follows the rules of occupancy: the same attachments count, and it stays active for the vacate delay. Attaches do not wait for
// its proposals.
type regionTracker struct {
	regions  []trackedRegion // in the log, or proposed to it
	removals int             // uncommitted DeactivateRegion proposals
}

type trackedRegion struct {
	name     string
	removeAt time.Duration // 0 while the region holds the channel
	outage   uint16        // number of the last outage before the region became active
	// removing is set while removals are uncommitted. The region is not activated again meanwhile, which bounds the number of proposals.
	removing bool
}

func (t *regionTracker) has(region string) bool {
	return t != nil && slices.ContainsFunc(t.regions, func(r trackedRegion) bool { return r.name == region })
}

// nextRemoval returns when the next timer fires, or 0 if there is none.
func (t *regionTracker) nextRemoval() (at time.Duration) {
	if t == nil {
		return 0
	}
	for _, r := range t.regions {
		if !r.removing && r.removeAt > 0 && (at == 0 || r.removeAt < at) {
			at = r.removeAt
		}
	}
	return at
}

// RestoreRegions tells a restored channel which regions the log has. Those that turn out to be empty are deactivated after the delay.
func (s *State) RestoreRegions(regions []string) {
	t := &regionTracker{}
	for _, name := range regions {
		t.regions = append(t.regions, trackedRegion{name: name})
	}
	s.ownExtras().regions, s.regionsStale = t, true
}

// regionCounts returns the attachments on the gateways of a region. Presence members are not attributed to regions.
func (s *State) regionCounts(now Moment, region string) (sum frame.Counts) {
	for i := range s.held.len() {
		if v := s.held.at(i); now.Regions.of(v.gateway) == region {
			for c, n := range v.counts {
				sum[c] += n
			}
		}
	}
	return sum
}

// holdingRegions appends the regions whose gateways hold the channel. There are none while region events are off.
func (s *State) holdingRegions(now Moment, regions []string) []string {
	if !s.profile.RegionEvents {
		return regions
	}
	for i := range s.held.len() {
		v := s.held.at(i)
		holds := v.counts[frame.Subscribers] > 0 || s.profile.OccupiedByConnections && v.counts != frame.Counts{}
		if region := now.Regions.of(v.gateway); holds && region != "" && !slices.Contains(regions, region) {
			regions = append(regions, region)
		}
	}
	return regions
}

// regionsDue reports whether reconcileRegions may have work to do.
func (s *State) regionsDue(now Moment) bool {
	if s.regions == nil {
		return s.regionsStale && s.profile.RegionEvents && now.Regions != nil
	}
	at := s.regions.nextRemoval()
	return s.regionsStale || at > 0 && at <= now.Since || s.occupancyEnds(now)
}

// occupancyEnds reports whether the channel is vacant, or about to be vacated.
func (s *State) occupancyEnds(now Moment) bool {
	return s.phase == vacant && !s.isHeld() || s.phase == delaying && now.Since >= s.vacateAt
}

// reconcileRegions proposes the changes of the active regions. Activations follow Open, and all deactivations precede Vacate and Close.
func (s *State) reconcileRegions(now Moment, effects []Effect) []Effect {
	if !s.regionsDue(now) {
		return effects
	}
	holding := s.holdingRegions(now, make([]string, 0, 8))
	if s.regions != nil {
		effects = s.deactivateRegions(now, holding, effects)
	}
	if s.regionsStale = s.life != opening && s.life != said && len(holding) > 0; s.regionsStale {
		return effects // the previous Close is uncommitted
	}
	for _, region := range holding {
		if s.regions.has(region) {
			continue
		}
		if s.regions == nil {
			s.ownExtras().regions = &regionTracker{}
		}
		s.regions.regions = append(s.regions.regions, trackedRegion{name: region, outage: now.Outage.Number})
		effects = append(effects, Effect{Propose: event.RegionActive, User: region, TimeMs: now.UnixMs})
	}
	return effects
}

// deactivateRegions starts and stops the timers of the tracked regions, and proposes DeactivateRegion for those that have expired.
func (s *State) deactivateRegions(now Moment, holding []string, effects []Effect) []Effect {
	for i := range s.regions.regions {
		r := &s.regions.regions[i]
		if r.removing || slices.Contains(holding, r.name) {
			r.removeAt = 0
			continue
		}
		if r.removeAt == 0 {
			r.removeAt = now.Since + s.profile.VacateDelay
		}
		if r.outage != now.Outage.Number {
			r.removeAt = max(r.removeAt, now.Outage.Grace)
		}
		if now.Since >= r.removeAt || s.occupancyEnds(now) {
			r.removing = true
			s.regions.removals++
			effects = append(effects, Effect{Propose: event.RegionInactive, User: r.name, TimeMs: now.UnixMs})
		}
	}
	return effects
}

// regionDeactivated notes the commit of a DeactivateRegion.
func (s *State) regionDeactivated() {
	t := s.regions
	if t.removals--; t.removals > 0 {
		return
	}
	s.regionsStale = true
	if t.regions = slices.DeleteFunc(t.regions, func(r trackedRegion) bool { return r.removing }); len(t.regions) == 0 {
		s.regions = nil
	}
}
