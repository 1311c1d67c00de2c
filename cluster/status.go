package cluster

import (
	"innkeeper/cluster/gossip"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/topology"
)

// Status is what a node knows about the cluster, for people.
type Status struct {
	Node      string         `json:"node"`
	Boot      string         `json:"boot"`
	ClusterID string         `json:"cluster_id"`
	Leader    string         `json:"leader"`
	Term      uint64         `json:"term"`
	LeaseMs   int64          `json:"lease_ms"`               // left of this node's lease; 0: not held
	Version   uint64         `json:"version"`                // of members and table
	ColdMs    int64          `json:"cold_ms"`                // last return from a full stop, Unix milliseconds; 0: never
	Level     int            `json:"level"`                  // of what nodes must understand to take part; it rises with the first use of something newer
	Older     []string       `json:"older_nodes,omitempty"`  // whose versions keep the others from using what is newer
	Differ    []string       `json:"files_differ,omitempty"` // nodes whose configuration files have other apps than those in force
	Secret    string         `json:"secret"`                 // whom this node lets in: open, closing or closed, see package secure
	Members   []MemberStatus `json:"members"`
	Servers   []ServerStatus `json:"servers"`
	Table     []SlotStatus   `json:"partitions"`

	Replication *ReplicationStatus `json:"replication,omitempty"` // nil from gateway nodes

	Bootstrap    string   `json:"bootstrap_obstacle,omitempty"` // why no cluster has been created yet
	Upgrade      string   `json:"upgrade_obstacle,omitempty"`   // why this node's version cannot run beside the other nodes
	ForeignSeeds []string `json:"foreign_seeds,omitempty"`      // addresses in node.join that belong to another cluster
	RefusedBy    string   `json:"refused_by,omitempty"`         // the nodes that reject the cluster secret of this single-node cluster

	StaleFiles     []string `json:"files_stale,omitempty"`     // those in Differ whose files are ignored
	WaitingFiles   []string `json:"files_waiting,omitempty"`   // those in StaleFiles whose files take effect when all running nodes have them
	FilesIgnored   bool     `json:"files_ignored,omitempty"`   // no running node has the apps in effect in its file
	ClocksDisagree bool     `json:"clocks_disagree,omitempty"` // this node has found no majority of agreeing clocks

	AppsWithheld []string `json:"apps_withheld,omitempty"` // in the configuration, but not served: their IDs may have another app's data
	RemovalsLate []string `json:"removals_late,omitempty"` // deleted apps whose data should have been removed by now

	PlansMissing map[string]string `json:"plans_missing,omitempty"` // by app/ID or account/ID: its plan, which does not exist on this node

	AppsOutOfMemory []string `json:"apps_out_of_memory,omitempty"` // they have used up their share, so their publishes are rejected

	Zones            []topology.Outlook `json:"zones,omitempty"` // what the loss of each zone would mean
	Regions          []topology.Outlook `json:"regions,omitempty"`
	Survive          topology.Level     `json:"survive,omitempty"` // the goal in effect; "" if no node has a zone
	PreferredRegion  string             `json:"preferred_region,omitempty"`
	TopologyProblems []string           `json:"topology_problems,omitempty"` // why the cluster cannot meet its goals
}

// MemberStatus is one node: a member, or one that gossip has heard of.
type MemberStatus struct {
	Node       string `json:"node"`
	Name       string `json:"name,omitempty"` // for people; "" when unknown
	Role       string `json:"role,omitempty"` // gateway, or "" for a core node
	Boot       string `json:"boot"`
	State      string `json:"state"` // alive, leaving, dead; joining: not a member yet
	Cluster    string `json:"cluster_addr"`
	Gossip     string `json:"gossip_addr"`
	Client     string `json:"client_addr"`
	Admin      string `json:"admin_addr"`
	Owned      int    `json:"partitions_owned"`
	Link       string `json:"link"`                   // self, up, down, refused; relayed between two gateway nodes
	Session    uint64 `json:"session"`                // of the link; 0: down
	LeaseAgeMs *int64 `json:"lease_age_ms,omitempty"` // since its last ask; on the leader only
	Gossips    bool   `json:"seen_by_gossip"`
	Disk       string `json:"disk,omitempty"`       // condition of its disk unless that is healthy; see package diskhealth
	Impairment string `json:"impairment,omitempty"` // another problem for which it asks to be cordoned; completes "the node ..."
	Cordoned   bool   `json:"cordoned,omitempty"`   // it keeps its clients, but owns and replicates no partitions
	Version    string `json:"version,omitempty"`    // of its program; "": it announces none
	Level      int    `json:"level,omitempty"`      // what it understands; 0: it does not read the log

	ClockOffsetMs *int64 `json:"clock_offset_ms,omitempty"` // of its wall clock from cluster time; nil if it was not measured

	Region string `json:"region,omitempty"`
	Zone   string `json:"zone,omitempty"`
	Via    string `json:"via,omitempty"` // the first node that relays this node's connections to it
}

// ServerStatus is one server of the log.
type ServerStatus struct {
	Node  string `json:"node"`
	Addr  string `json:"addr"`
	Voter bool   `json:"voter"`
}

// SlotStatus is one partition.
type SlotStatus struct {
	Partition int    `json:"partition"`
	Owner     string `json:"owner"`
	Follower  string `json:"follower"`
	Epoch     uint64 `json:"epoch"`
}

// Status gathers what this node knows. Only between Start and Stop.
func (c *Cluster) Status() Status {
	log := c.cfg.Log
	view := log.View()
	s := Status{
		Node: c.me.Node, Boot: c.me.Boot, ClusterID: c.self.clusterID(), Leader: log.Leader(), Term: log.Term(),
		LeaseMs: c.self.lease.left(c.cfg.Boottime()).Milliseconds(), Version: view.Version, ColdMs: view.ColdMs,
		Table: slots(view.Table), Secret: string(c.cfg.Keys.Mode()),
	}
	ages := c.role.leaseAges()
	owned := map[string]int{}
	for _, slot := range view.Table.Slots {
		owned[slot.Owner]++
	}
	gossips := map[Peer]gossip.Node{}
	for _, n := range c.role.Nodes() {
		gossips[Peer(n.Peer)] = n
	}
	for _, m := range view.Members {
		ms := MemberStatus{
			Node: m.Node, Boot: m.Boot, State: m.State.String(),
			Cluster: m.Cluster, Gossip: m.Gossip, Client: m.Client, Admin: m.Admin, Owned: owned[m.Node],
			Region: m.Attributes.Region, Zone: m.Attributes.Zone,
		}
		ms.Link, ms.Session = c.linkState(m.Node)
		if IsGateway(m.Node) {
			ms.Role = string(RoleGateway)
		}
		if s := c.links.Status(m.Node); s.Session != 0 && len(s.Via) > 0 {
			ms.Via = s.Via[0]
		}
		if age, ok := ages[m.Peer()]; ok {
			ms.LeaseAgeMs = new(age.Milliseconds())
		}
		_, ms.Gossips = gossips[m.Peer()]
		ms.Gossips = ms.Gossips || m.Peer() == c.me
		delete(gossips, m.Peer())
		s.Members = append(s.Members, ms)
	}
	for _, n := range c.role.Nodes() {
		if _, stranger := gossips[Peer(n.Peer)]; stranger {
			ms := MemberStatus{
				Node: n.Node, Boot: n.Boot, State: "joining", Gossips: true,
				Cluster: n.Addr, Gossip: n.Gossip.String(), Client: n.Client, Admin: n.Admin,
			}
			ms.Link, ms.Session = c.linkState(n.Node)
			s.Members = append(s.Members, ms)
		}
	}
	for _, srv := range log.Servers() {
		s.Servers = append(s.Servers, ServerStatus{srv.ID, srv.Addr, srv.Voter})
	}
	s.ForeignSeeds = c.role.ForeignSeeds()
	if !IsGateway(c.me.Node) {
		s.Bootstrap = c.role.joinObstacle()
	}
	if len(s.Servers) == 1 && s.Leader == s.Node && len(c.role.Unanswered()) > 0 {
		s.RefusedBy = c.cfg.Keys.Refused()
	}
	assessDomains(view, c.cfg.InSync, &s)
	s.Replication = replicationStatus(view, &c.cfg)
	return s
}

// Unanswered lists the addresses, of Config.Join and of members, at which no other node answers, while none is known at all.
func (c *Cluster) Unanswered() []string { return c.role.Unanswered() }

func slots(t ring.Table) []SlotStatus {
	out := make([]SlotStatus, len(t.Slots))
	for i, s := range t.Slots {
		out[i] = SlotStatus{i, s.Owner, s.Follower, s.Epoch}
	}
	return out
}

func (c *Cluster) linkState(node string) (string, uint64) {
	if node == c.me.Node {
		return "self", c.links.Session(node)
	}
	if !c.role.linksWith(node) {
		return "relayed", 0
	}
	switch s := c.links.Status(node); {
	case s.Session != 0:
		return "up", s.Session
	case s.Refused:
		return "refused", 0
	}
	return "down", 0
}
