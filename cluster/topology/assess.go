package topology

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// State is the part of a cluster's condition that decides whether it survives the loss of a failure domain.
type State struct {
	Running []string   // live members
	Voters  []string   // all voters, running or not
	Copies  [][]string // for each partition, the nodes that have all of its acknowledged messages
}

// Outlook says what would happen if one failure domain were lost now.
type Outlook struct {
	Region string   `json:"region,omitempty"`
	Zone   string   `json:"zone,omitempty"` // empty if the domain is a region
	Nodes  []string `json:"nodes"`          // IDs of its live members
	Voters int      `json:"voters"`         // among Nodes

	Survives         bool   `json:"survives_loss"`
	KeepsQuorum      bool   `json:"keeps_quorum"`
	PartitionsAtRisk int    `json:"partitions_at_risk"` // with no in-sync copy outside the domain
	Reason           string `json:"reason,omitempty"`   // why the cluster would not survive
}

// Name returns the name of the domain, such as "eu" or "eu/a".
func (o Outlook) Name() string { return strings.Trim(o.Region+"/"+o.Zone, "/") }

// Assess returns the outlook for each domain of a level that has a live member, ordered by name. A node whose location is unknown
// might be in any domain, so it counts as lost with each of them.
func (t Topology) Assess(level Level, s State) []Outlook {
	var domains []Location
	for _, node := range s.Running {
		if at := t.Locations[node].at(level); at.known(level) && !slices.Contains(domains, at) {
			domains = append(domains, at)
		}
	}
	slices.SortFunc(domains, func(a, b Location) int { return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Zone, b.Zone)) })
	var outlooks []Outlook
	for _, domain := range domains {
		outlooks = append(outlooks, t.assess(level, domain, s))
	}
	return outlooks
}

// at returns the domain of a level that contains the location.
func (l Location) at(level Level) Location {
	if level == Region {
		l.Zone = ""
	}
	return l
}

func (t Topology) assess(level Level, domain Location, s State) Outlook {
	o := Outlook{Region: domain.Region, Zone: domain.Zone}
	remains := func(node string) bool {
		return slices.Contains(s.Running, node) && !domain.mayShare(t.Locations[node], level)
	}
	votes, unknown := 0, 0
	for _, node := range s.Running {
		voter := slices.Contains(s.Voters, node)
		switch at := t.Locations[node]; {
		case at.at(level) == domain:
			o.Nodes = append(o.Nodes, node)
			if voter {
				o.Voters++
			}
		case !remains(node):
			unknown++
		case voter:
			votes++
		}
	}
	for _, copies := range s.Copies {
		if len(copies) > 0 && !slices.ContainsFunc(copies, remains) {
			o.PartitionsAtRisk++
		}
	}
	o.KeepsQuorum = votes > len(s.Voters)/2
	if o.Survives = o.KeepsQuorum && o.PartitionsAtRisk == 0; o.Survives {
		return o
	}
	var reasons []string
	if !o.KeepsQuorum {
		reasons = append(reasons, fmt.Sprintf("%d of %d voters would remain, and a quorum needs %d", votes, len(s.Voters), len(s.Voters)/2+1))
	}
	if o.PartitionsAtRisk > 0 {
		reasons = append(reasons, fmt.Sprintf("%d of %d partitions have no in-sync copy elsewhere", o.PartitionsAtRisk, len(s.Copies)))
	}
	if unknown > 0 {
		reasons = append(reasons, fmt.Sprintf("the location of %d of %d nodes is incomplete, so they count as lost too", unknown, len(s.Running)))
	}
	o.Reason = strings.Join(reasons, "; ")
	return o
}
