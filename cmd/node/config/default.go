package config

import (
	"cmp"
	"net"
	"strings"
	"time"

	"innkeeper/transport/billing/meter"
)

// DefaultTargetTimeout bounds one request to a target. It is below a leader's lease, so that a new leader sends at once: with a longer
// one it first waits until the target must have finished what its predecessor sent.
const DefaultTargetTimeout = 3 * time.Second

// What a target is sent when it does not say otherwise. One that needs the order of all events of a rule, not only that of
// each channel, asks for one lane.
const (
	DefaultLanes     = 8
	DefaultBatchSize = 100
	DefaultLinger    = 5 * time.Millisecond
)

// Default is the configuration of a node that was told nothing: a cluster of one without apps.
func Default() Config {
	return Config{
		Node: Node{
			DataDir:         "./data",
			Listen:          "127.0.0.1:8080",
			AdminListen:     "127.0.0.1:8180",
			ClusterListen:   "127.0.0.1:7900",
			GossipListen:    "127.0.0.1:7910",
			BootstrapExpect: 1,
			DrainTimeout:    10 * time.Second,
			DrainSpread:     3 * time.Second,

			// The loss grace counts from the start of a stream, so a lost client still has at least 45 of its 75 seconds.
			ProxiedStreamLifetime: 30 * time.Second,
		},
		StateEvents: StateEvents{
			VacatedDelay: 5 * time.Second, RestartGrace: 75 * time.Second, LossGrace: 75 * time.Second,
			Retention: 1_000_000, RetentionMax: 4_000_000, RetentionMaxBytes: 512 << 20,
		},
		Channels:  Channels{IdleClose: time.Minute, OccupancyInterval: time.Second, PresenceMembers: 200, PerConnection: 200, Retention: 2 * time.Minute, Replicas: new(1), BacklogBytes: 1 << 30, EraseDelay: time.Hour},
		WebSocket: WebSocket{CompressionLevel: 1, CompressionMinSize: 256},
		Admin:     Admin{Anonymous: "metrics"},
		Limits:    Limits{NewApps: map[string]map[string]int{}, Plans: map[string]LimitSet{}},
		Meter: Meter{
			MemoryBytes: 32 << 20,
			Minutes:     meter.DefaultRetention[meter.Minute], Hours: meter.DefaultRetention[meter.Hour],
			Days: meter.DefaultRetention[meter.Day], Months: meter.DefaultRetention[meter.Month],
		},
		Cluster: Cluster{Partitions: 128, TrustRefused: new(true), Relay: new(true), Survive: "zone"},
		Log:     Log{Level: "info", Format: "text"},
	}
}

// fillLists sets the defaults inside apps, where there is no struct to start from before the list is read.
func fillLists(cfg *Config) {
	for a := range cfg.Apps {
		app := &cfg.Apps[a]
		app.inherit(cfg.Limits.Plans[app.Plan])
		for k := range app.Keys {
			if app.Keys[k].Capability == nil {
				app.Keys[k].Capability = map[string][]string{"*": {"*"}}
			}
		}
		for n := range app.Namespaces {
			if app.Namespaces[n].OccupiedBy == "" {
				app.Namespaces[n].OccupiedBy = "subscribers"
			}
		}
		for r := range app.Rules {
			app.Rules[r].fill()
		}
	}
}

// fill sets the defaults of a target.
func (t *Target) fill() {
	t.separatePassword()
	if t.Format == "" {
		t.Format = "innkeeper"
	}
	preset(&t.Timeout, DefaultTargetTimeout)
	preset(&t.Lanes, DefaultLanes)
	preset(&t.BatchSize, DefaultBatchSize)
	preset(&t.Linger, DefaultLinger)
}

// preset sets what was not given.
func preset[T any](to **T, value T) {
	if *to == nil {
		*to = &value
	}
}

// expect is the default of bootstrap_expect: a node that knows of nobody else founds a cluster of its own; one that
// does must not, or a wrong address would make two clusters where one was meant.
func (n *Node) expect() int {
	if len(n.others()) == 0 {
		return 1
	}
	return 0
}

// others are the join addresses that are not this node's own.
func (n *Node) others() []string {
	var others []string
	for _, addr := range n.Join {
		if !sameAddr(addr, n.GossipListen) && !sameAddr(addr, n.GossipAdvertise) && !sameAddr(addr, n.namedGossip()) {
			others = append(others, addr)
		}
	}
	return others
}

// namedGossip is the gossip address under the host of cluster_advertise: a pod may advertise its name there and its IP address for
// gossip, and join lists names.
func (n *Node) namedGossip() string {
	host, _, err := net.SplitHostPort(n.ClusterAdvertise)
	if err != nil || isWildcard(host) {
		return ""
	}
	_, port, err := net.SplitHostPort(cmp.Or(n.GossipAdvertise, n.GossipListen))
	if err != nil {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// sameAddr tells whether an address to join is surely the own one. It compares text and resolves nothing.
func sameAddr(join, own string) bool {
	jh, jp, err := net.SplitHostPort(join)
	if err != nil {
		return false
	}
	oh, op, err := net.SplitHostPort(own)
	if err != nil || jp != op {
		return false
	}
	return hostKey(jh) == hostKey(oh) || isWildcard(oh) && hostKey(jh) == "loopback"
}

func hostKey(host string) string {
	if ip := net.ParseIP(host); host == "localhost" || ip != nil && ip.IsLoopback() {
		if ip != nil && ip.To4() != nil && ip.String() != "127.0.0.1" {
			return ip.String() // 127.0.0.2 and its like are hosts of their own in tests
		}
		return "loopback"
	}
	return strings.ToLower(host)
}

func isWildcard(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}
