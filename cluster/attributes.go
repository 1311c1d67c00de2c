package cluster

import (
	"fmt"

	"innkeeper/cluster/topology"
	"innkeeper/cluster/wire"
)

// Role is the part that a node plays in the cluster.
type Role string

// The roles.
const (
	RoleCore    Role = ""
	RoleGateway Role = "gateway"
)

// Attributes are what a node's configuration declares about it. The node sends them with every lease renewal, and the leader commits
// them with its membership.
type Attributes struct {
	Role   Role   `json:"role,omitempty"`
	Region string `json:"region,omitempty"`
	Zone   string `json:"zone,omitempty"`

	// The node's goals for the whole cluster. A goal applies while a majority of the live members declare it.
	Survive         topology.Level `json:"survive,omitempty"`
	PreferredRegion string         `json:"preferred_region,omitempty"`
}

func (a Attributes) fields() []string {
	return []string{string(a.Role), a.Region, a.Zone, string(a.Survive), a.PreferredRegion}
}

func (a Attributes) validate() error {
	for _, field := range a.fields() {
		if len(field) > idMax {
			return fmt.Errorf("cluster: attribute %q is longer than %d bytes", field, idMax)
		}
	}
	return nil
}

// appendAttributes appends nothing for the zero value.
func appendAttributes(dst []byte, a Attributes) []byte {
	if a == (Attributes{}) {
		return dst
	}
	for _, field := range a.fields() {
		dst = wire.AppendBytes(dst, field)
	}
	return dst
}

// attributes reads what appendAttributes wrote at the end of a message.
func (r *wireReader) attributes() Attributes {
	if len(r.Rest) == 0 {
		return Attributes{}
	}
	a := Attributes{
		Role: Role(r.String(idMax)), Region: r.String(idMax), Zone: r.String(idMax),
		Survive: topology.Level(r.String(idMax)), PreferredRegion: r.String(idMax),
	}
	if a == (Attributes{}) {
		r.Fail(errWire)
	}
	return a
}

// topologyOf derives the topology from the attributes of the members that are not gateway nodes.
func topologyOf(members []Member) (t topology.Topology) {
	live, survive, preferred := 0, map[topology.Level]int{}, map[string]int{}
	for _, m := range members {
		a := m.Attributes
		if a.Role != RoleCore {
			continue
		}
		if at := (topology.Location{Region: a.Region, Zone: a.Zone}); at != (topology.Location{}) {
			if t.Locations == nil {
				t.Locations = map[string]topology.Location{}
			}
			t.Locations[m.Node] = at
		}
		if m.State != Dead {
			live++
			survive[a.Survive]++
			preferred[a.PreferredRegion]++
		}
	}
	t.Survive, t.PreferredRegion = heldByMajority(survive, live), heldByMajority(preferred, live)
	return t
}

// heldByMajority returns the value that more than half of n members declare, or the zero value.
func heldByMajority[T comparable](counts map[T]int, n int) (none T) {
	for value, count := range counts {
		if count >= majority(n) {
			return value
		}
	}
	return none
}
