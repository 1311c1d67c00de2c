package occupancy

import "time"

const (
	// maxLateness and latenessShare bound how late a delayed event may be: by 250 ms, and by 5% of the vacate delay.
	maxLateness   = 250 * time.Millisecond
	latenessShare = 20
	// proposerWait is the part of that time which the event may spend waiting for another commit; see ShareDelay in raftstore/internal/proposal.
	proposerWait = 50 * time.Millisecond
)

// instantSpacing returns the distance between the instants at which delays end, or 0 if they end exactly at their deadlines.
//
// This is timer coalescing: the instants are multiples of the spacing on the cluster's clock, so the events of all nodes are proposed
// together, and share commits and requests. Each spacing is half of the next, so channels with different delays also have instants in common.
func instantSpacing(vacateDelay time.Duration) time.Duration {
	for spacing := maxLateness - proposerWait; spacing >= time.Millisecond; spacing /= 2 {
		if spacing+proposerWait <= vacateDelay/latenessShare {
			return spacing
		}
	}
	return 0
}

// commonInstant returns the first instant that is not before a deadline.
func (env *Env) commonInstant(deadline time.Duration) time.Duration {
	spacing := instantSpacing(env.VacateDelay)
	if spacing == 0 {
		return deadline
	}
	sincePrevious := (env.Origin%spacing + deadline%spacing) % spacing
	return deadline + (spacing-sincePrevious)%spacing
}
