package host

import (
	"maps"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/occupancy"
)

// forgetBootAfter is how long a host remembers a boot that is not a member. It far exceeds the time for which frames from that boot can be
// in flight, or its presence members can be retained.
const forgetBootAfter = time.Hour

// roster maps the boots of gateways to short names, and knows which of them are members. It is immutable once it is published.
type roster struct {
	generation uint64          // counts SetMembers
	last       channel.Gateway // the latest short name; they are never reused
	boots      map[channel.Gateway]knownBoot
	byID       map[frame.GatewayID]channel.Gateway
	live       []channel.Gateway
}

type knownBoot struct {
	id       frame.GatewayID
	wasLive  bool
	forgetAt time.Duration // 0 unless it was absent from the latest member list
}

// id returns the boot with a short name, or the zero ID if it was forgotten.
func (r *roster) id(g channel.Gateway) frame.GatewayID { return r.boots[g].id }

// isGone reports whether a boot is no longer a member, so that its frames must be ignored.
func (r *roster) isGone(g channel.Gateway) bool {
	b, known := r.boots[g]
	if !known {
		return g != 0 && g <= r.last
	}
	return b.wasLive && b.forgetAt != 0
}

// withMembers returns the roster for a new member list. It omits the boots that have been absent for forgetBootAfter.
func (r *roster) withMembers(live []frame.GatewayID, now time.Duration) *roster {
	next := r.clone()
	next.generation++
	next.live = make([]channel.Gateway, 0, len(live))
	isLive := make(map[channel.Gateway]bool, len(live))
	for _, id := range live {
		g := next.intern(id)
		next.live, isLive[g] = append(next.live, g), true
	}
	for g, b := range next.boots {
		switch {
		case isLive[g]:
			b.wasLive, b.forgetAt = true, 0
		case b.forgetAt == 0:
			b.forgetAt = now + forgetBootAfter
		case now >= b.forgetAt:
			delete(next.boots, g)
			delete(next.byID, b.id)
			continue
		}
		next.boots[g] = b
	}
	return next
}

func (r *roster) clone() *roster {
	c := *r
	c.boots, c.byID = make(map[channel.Gateway]knownBoot, len(r.boots)), make(map[frame.GatewayID]channel.Gateway, len(r.byID))
	maps.Copy(c.boots, r.boots)
	maps.Copy(c.byID, r.byID)
	return &c
}

// intern returns the short name of a boot, and assigns one if necessary.
func (r *roster) intern(id frame.GatewayID) channel.Gateway {
	g, ok := r.byID[id]
	if !ok {
		r.last++
		g = r.last
		r.boots[g], r.byID[id] = knownBoot{id: id}, g
	}
	return g
}

// SetRegions sets the regions of the live gateways. Call it before SetMembers, so that no registration is counted without its region.
func (h *Host) SetRegions(byGateway map[frame.GatewayID]string) {
	regions := make(occupancy.GatewayRegions, len(byGateway))
	for id, region := range byGateway {
		regions[h.gateway(id)] = region
	}
	if len(regions) == 0 {
		h.regions.Store(nil)
		return
	}
	h.regions.Store(&regions)
}
