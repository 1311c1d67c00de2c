package meter

import (
	"cmp"
	"maps"
	"slices"
)

// awaitedTicks is how long the cluster waits for a gateway node that has failed: a week.
const awaitedTicks = 7 * 24 * 60

// Gateways lists the boots of gateway nodes that have yet to deliver their last report. Their baselines are kept, and their reports do not
// expire. An isolated gateway node returns with that report, but one that has crashed never does, so the list is bounded.
type Gateways struct {
	Boots []GatewayBoot `json:"boots,omitempty"`
	// Most is the largest number of simultaneous gateway nodes since all Boots were last members. That many can be isolated together.
	Most int `json:"most,omitempty"`
}

// GatewayBoot is one entry of Gateways.
type GatewayBoot struct {
	ID   string `json:"id"`
	Node string `json:"node"`
	// GoneTick is when the boot ceased to be a member, and BackTick is since when its node has been one again. Each is 0 until then.
	GoneTick uint64 `json:"gone,omitempty"`
	BackTick uint64 `json:"back,omitempty"`
}

// Equal reports whether two lists are the same.
func (g Gateways) Equal(other Gateways) bool {
	return g.Most == other.Most && slices.Equal(g.Boots, other.Boots)
}

func (g Gateways) has(boot string) bool {
	return slices.ContainsFunc(g.Boots, func(b GatewayBoot) bool { return b.ID == boot })
}

// Next returns the list for the current members, which map each gateway node to its boot. finished reports whether a boot has stopped
// gracefully. Only members are added, because the baselines of other boots may be gone already.
func (g Gateways) Next(tick uint64, members map[string]string, finished func(boot string) bool) Gateways {
	next := Gateways{Most: len(members)}
	for _, b := range g.Boots {
		current, back := members[b.Node]
		if current == b.ID || finished(b.ID) {
			continue
		}
		b.GoneTick, b.BackTick = cmp.Or(b.GoneTick, tick), cmp.Or(b.BackTick, tick)
		untilTick := b.BackTick + acceptedTicks
		if !back {
			b.BackTick, untilTick = 0, b.GoneTick+awaitedTicks
		}
		if tick <= untilTick {
			next.Boots, next.Most = append(next.Boots, b), max(next.Most, g.Most)
		}
	}
	for len(next.Boots) > next.Most+spareBoots { // the oldest come first, and a node that is back has probably delivered its report
		i := max(0, slices.IndexFunc(next.Boots, func(b GatewayBoot) bool { return b.BackTick != 0 }))
		next.Boots = slices.Delete(next.Boots, i, i+1)
	}
	for _, node := range slices.Sorted(maps.Keys(members)) {
		if !finished(members[node]) {
			next.Boots = append(next.Boots, GatewayBoot{ID: members[node], Node: node})
		}
	}
	return next
}
