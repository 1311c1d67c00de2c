package host

import (
	"innkeeper/channel"
	"innkeeper/channel/frame"
)

// Multicaster sends a delivery to all of its gateways in one call, so that they can share a copy.
type Multicaster interface {
	// Multicast is Gateways.ToGateway for several gateways, and is ordered with it. It returns the number of gateways for which that
	// would be false.
	Multicast(to []frame.GatewayID, part uint32, epoch uint64, d *frame.Delivery) (unsent int)
}

// multicast sends d, the message of the first effect, to the gateways of all leading effects that have it. It returns their number.
func (h *Host) multicast(effects []channel.Effect, part uint32, epoch uint64, d *frame.Delivery) (n int) {
	for n < len(effects) && effects[n].Replicas == 0 && effects[n].Message == frame.ToGateway(d) {
		n++
	}
	gateways, to := h.roster.Load(), make([]frame.GatewayID, n)
	for i := range to {
		to[i] = gateways.id(effects[i].To)
	}
	if unsent := h.cfg.Multicaster.Multicast(to, part, epoch, d); unsent > 0 {
		h.counters.unsent.Add(uint64(unsent))
	}
	return n
}
