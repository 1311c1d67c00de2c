package cluster

import "innkeeper/cluster/topology"

// assessDomains adds to a status whether the cluster would survive the loss of each failure domain.
func assessDomains(view *View, inSync func(part uint32) []string, s *Status) {
	t := topologyOf(view.Members)
	if len(t.Locations) == 0 {
		return
	}
	var state topology.State
	for _, m := range view.Members {
		if m.State != Dead && m.Attributes.Role == RoleCore {
			state.Running = append(state.Running, m.Node)
		}
	}
	for _, server := range s.Servers {
		if server.Voter {
			state.Voters = append(state.Voters, server.Node)
		}
	}
	for part, slot := range view.Table.Slots {
		var copies []string
		if inSync != nil {
			copies = inSync(uint32(part))
		}
		if len(copies) == 0 && slot.Owner != "" {
			copies = []string{slot.Owner}
		}
		state.Copies = append(state.Copies, copies)
	}
	s.Zones, s.Regions = t.Assess(topology.Zone, state), t.Assess(topology.Region, state)
	s.Survive, s.PreferredRegion, s.TopologyProblems = t.Level(), t.PreferredRegion, topologyProblems(view)
}
