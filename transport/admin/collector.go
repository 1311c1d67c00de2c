package admin

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// NodeStats is what a node counts about its clients and channels.
type NodeStats struct {
	Connections      int    // client connections held by this node
	Attachments      int    // of those connections to channels
	ChannelsOpen     int    // channels active on this node as their owner
	ChannelsOccupied int    // of those, channels with the occupied obligation
	PartitionsOpen   int    // partitions owned and served
	Rebuilding       int    // partitions owned, not served yet
	Uncopied         int    // partitions served with fewer in-sync replicas than are wanted
	LeaseHeld        bool   // whether the node may act for the cluster
	MessagesIn       uint64 // messages published through this node
	MessagesOut      uint64 // messages delivered to connections of this node
	MailboxFull      uint64 // commands refused because a channel was too busy
	OutboxFull       uint64 // connections ended because they read too slowly
	ProxyFailures    uint64
	LostLogLines     uint64                   // of the logger, because their reader was gone or too slow
	Stalled          map[string]time.Duration // in which the process got no CPU, by cause
	SpansSent        uint64                   // that the collector of traces accepted
	SpansDropped     uint64                   // because too many waited for it, or since it refused them
}

// LogStats is what a node counts about its copy of the partition log.
type LogStats struct {
	Leader       bool          // whether this node leads
	Term         uint64        // of Raft
	LastIndex    uint64        // last entry stored
	CommitIndex  uint64        // last entry committed
	AppliedIndex uint64        // last entry applied
	AppliedBytes uint64        // of the commands applied since the node started
	Commits      uint64        // proposals of this node that were committed
	CommitTime   time.Duration // sum over Commits, from proposal to commit
	Transitions  uint64        // occupied and vacated proposed by this node and committed
	FirstSeq     uint64        // oldest event retained
	LastSeq      uint64        // newest event
	Occupied     int           // channels occupied in the whole cluster

	StaleDetected, DamageDiscarded uint64 // repairs of Raft state
}

// RuleStats is how one event rule fares. The counters are of this process.
type RuleStats struct {
	App, Rule   string
	Lag         uint64            // events of the log behind the rule's cursor
	Leading     bool              // whether this process sends; only then is there a LagTime
	LagTime     time.Duration     // age of the oldest event that is wanted and not accepted
	LastSent    uint64            // highest seq accepted by the sink
	Sent        uint64            // events accepted
	Attempts    uint64            // requests made
	Failures    map[string]uint64 // requests not accepted, by kind; kinds that never happened are there too, as 0
	Skipped     uint64            // events gone before they could be sent
	Gaps        uint64            // gaps that the sink was told of, or that its format has no word for
	InBackoff   bool              // waiting before it tries again
	Paused      bool              // its target answered 410 Gone
	Parked      int               // events that its target rejects
	DeadLetters int               // messages that it has set aside, in the whole cluster
	Events      bool              // it is about events of the log; only then is there a Lag
}

// LinkStats is the state of the link to one other node.
type LinkStats struct {
	Node string
	Up   bool

	Relayed bool // the link goes through other nodes
}

// TrafficStats is what a node counts about its links to all other nodes together.
type TrafficStats struct {
	SentBytes     uint64
	ReceivedBytes uint64
	Broken        uint64 // links that ended
	Overflows     uint64 // of those, because their queue was full
}

// CertificateStats is about the certificate of a listener.
type CertificateStats struct {
	Listener string // clients or admin
	Expires  time.Time
}

// LimitStats is how one limit of an app or an account stands.
type LimitStats struct {
	Scope, ID string // "app" or "account", and its id
	Limit     string // its name, as in the control API
	Soft      int64  // thresholds; 0 is none
	Hard      int64
	Value     int64  // of what is limited, in the whole cluster, a second ago
	Measured  bool   // whether there is such a value: not of a limit of one channel, connection or publish
	Level     int    // 0 calm, 1 approaching, 2 exceeded
	Refused   uint64 // by this process
}

// StoredStats is about the messages that a node has on disk.
type StoredStats struct {
	Sums       []StoredSum
	DiskBytes  uint64
	Fetching   int   // partitions of which other nodes have messages that this one lacks
	Fetched    int64 // bytes, from other nodes
	Unverified int   // partitions that are waiting to be merged from another member
	Recovered  int64 // publishes that were merged from other members
	Copying    int   // partitions of which other nodes are yet to become replicas
	Refuses    bool  // there is no room for more
	Health     StoreHealth
}

// StoredSum is how much there is of one namespace, before it is compressed.
type StoredSum struct {
	App       string `json:"app"`
	Namespace string `json:"namespace"`
	Channels  int64  `json:"channels"`
	Publishes int64  `json:"publishes"`
	Bytes     int64  `json:"bytes"`
	// AppendOverhead is the part of Bytes that usage reports exclude.
	AppendOverhead int64 `json:"append_overhead,omitempty"`
}

// Sources are the functions that metrics are read from at each scrape. A nil one leaves its metrics out. They must be
// quick and safe to call from many goroutines.
type Sources struct {
	Node  func() NodeStats
	Log   func() LogStats
	Rules func() []RuleStats
	Links func() []LinkStats
	// Limits are those of all apps and accounts that have some.
	Limits func() []LimitStats
	// Traffic is over all links.
	Traffic func() TrafficStats
	// Stored is nil, or returns nil, where no messages are on disk.
	Stored func() *StoredStats
	// Certificates are those of the listeners that speak TLS.
	Certificates func() []CertificateStats
	Clock        func() ClockStats
	FileStale    func() bool
	Disk         func() DiskStats
}

// Collector turns a node's own counters into Prometheus metrics. Register it with a registry.
type Collector struct{ sources Sources }

// NewCollector returns a collector that reads from the sources.
func NewCollector(s Sources) *Collector { return &Collector{s} }

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("innkeeper_"+name, help, labels, nil)
}

// The metrics. Names end in their unit where they have one.
var (
	connections      = desc("connections", "Client connections held by this node.")
	attachments      = desc("attachments", "Channel attachments of this node's connections.")
	channels         = desc("channels_open", "Open channels that this node owns.")
	occupied         = desc("channels_occupied", "Occupied channels that this node owns.")
	partitions       = desc("partitions", "Partitions that this node owns, by state: open (served) or rebuilding.", "state")
	uncopied         = desc("partitions_uncopied", "Partitions on this node with fewer in-sync replicas than channels.replicas. Further node failures could lose their messages.")
	leaseHeld        = desc("lease_held", "1 while this node holds a valid lease, else 0.")
	messages         = desc("messages_total", "Messages published through this node (in) and delivered to its connections (out).", "direction")
	mailboxFull      = desc("mailbox_full_total", "Commands rejected because a channel's mailbox was full.")
	outboxFull       = desc("outbox_full_total", "Connections closed because their send queue was full.")
	proxyFailures    = desc("proxy_failures_total", "Restarts and crashes of proxies that this node has recognized, after which channels wait for the proxy's clients.")
	stalled          = desc("cpu_stalled_seconds_total", "Time during which this process was starved of CPU, in seconds, by cause: suspended, throttled, busy, crowded or stopped.", "cause")
	lostLogLines     = desc("lost_log_lines_total", "Log lines dropped because the log's reader was too slow or had closed.")
	spans            = desc("trace_spans_total", "Trace spans by outcome: sent, or dropped because the buffer was full or the collector rejected them.", "outcome")
	leader           = desc("leader", "1 while this node is the Raft leader, else 0.")
	logRepairs       = desc("log_repairs_total", "Repairs of Raft state, by cause: stale (this node, or a follower of it, had lost committed entries) or damaged (this node discarded its log).", "cause")
	term             = desc("log_term", "Current Raft term of this node.")
	index            = desc("log_index", "Highest Raft index that this node has stored, seen committed, or applied.", "reached")
	appliedBytes     = desc("log_applied_bytes_total", "Bytes of the partition log's commands that this node has applied.")
	commitSeconds    = desc("log_commit_seconds", "Commit latency of this node's proposals, in seconds.")
	transitions      = desc("log_transitions_total", "Occupied and vacated transitions that this node proposed and saw committed.")
	firstSeq         = desc("events_first_seq", "Seq of the oldest retained event.")
	lastSeq          = desc("events_last_seq", "Seq of the newest event.")
	occupiedAll      = desc("log_channels_occupied", "Occupied channels in the cluster, according to this node's copy of the partition log.")
	ruleLag          = desc("rule_lag_events", "Events that wait for the rule's target, plus the app's events that the rule has not read yet. Only the leader reads them, so other nodes report an upper bound.", "app", "rule")
	ruleLagTime      = desc("rule_lag_seconds", "Age of the oldest event that the rule's target has not accepted, in seconds. Every node reports it for message, presence and occupancy rules, and the leader for the others.", "app", "rule")
	ruleLast         = desc("rule_last_sent_seq", "Highest seq that the rule's target accepted from this node.", "app", "rule")
	ruleSent         = desc("rule_sent_events_total", "Events that the rule's target accepted from this node, without gap markers.", "app", "rule")
	ruleAttempts     = desc("rule_attempts_total", "Requests that this node made to the rule's target.", "app", "rule")
	ruleFailures     = desc("rule_failures_total", "Failed requests to the rule's target, by kind: connect, timeout, broken, status or answer.", "app", "rule", "kind")
	ruleSkipped      = desc("rule_skipped_events_total", "Events that this node has given up delivering, because they expired or were skipped. A gap in a channel's messages counts as one.", "app", "rule")
	ruleGaps         = desc("rule_gaps_total", "Gaps in the events that the rule's target received.", "app", "rule")
	ruleBackoff      = desc("rule_in_backoff", "1 while requests to the rule's target wait for a retry, else 0.", "app", "rule")
	ruleParked       = desc("rule_parked_events", "Events in channels that are parked because the target rejects them. The owner of a channel reports them for message, presence and occupancy rules, and the leader for the others.", "app", "rule")
	ruleDeadLetters  = desc("rule_dead_letters", "Messages that the rule has set aside. Every node reports those of the whole cluster.", "app", "rule")
	rulePaused       = desc("rule_paused", "1 while the rule is paused because its target answered 410 Gone, else 0.", "app", "rule")
	linkUp           = desc("link_up", "1 while the link to the other node is up, else 0.", "node")
	linkRelayed      = desc("link_relayed", "1 while the link to the other node is relayed through other nodes, else 0.", "node")
	linkBytes        = desc("link_bytes_total", "Bytes sent to (out) and received from (in) other nodes.", "direction")
	linkBroken       = desc("link_breaks_total", "Links to other nodes that were closed.")
	limitSet         = desc("limit", "Soft (warning) or hard (enforced) threshold of an app's or account's limit.", "scope", "id", "limit", "threshold")
	limitValue       = desc("limit_value", "Current cluster-wide usage of a limit, sampled every second.", "scope", "id", "limit")
	limitLevel       = desc("limit_level", "State of the limit: 0 normal, 1 approaching, 2 exceeded.", "scope", "id", "limit")
	limitRefused     = desc("limit_refused_total", "Requests, messages and connections that this node rejected because of the limit.", "scope", "id", "limit")
	certExpires      = desc("certificate_expires_timestamp_seconds", "Expiry time of a listener's certificate (clients or admin), as a Unix timestamp.", "listener")
	storedCount      = desc("stored_publishes", "Publishes stored on this node's disk, as an owner or a replica.", "app", "namespace")
	storedBytes      = desc("stored_bytes", "Size of the publishes on this node's disk, before compression.", "app", "namespace")
	storedDisk       = desc("stored_disk_bytes", "Disk space used by stored messages on this node.")
	storedLacks      = desc("stored_partitions_lacking", "Partitions whose stored messages this node is still copying from other nodes.")
	storedFetched    = desc("stored_fetched_bytes_total", "Bytes of stored messages copied from other nodes.")
	storedUnverified = desc("stored_partitions_unverified", "Partitions whose stored messages this node has not yet compared with every other member. Stays above 0 while such a member is down.")
	storedRecovered  = desc("stored_recovered_publishes_total", "Publishes that were missing from this node's disk and were recovered from another member.")
	storedRefuses    = desc("stored_refusing", "1 while this node rejects messages that need storage because its disk is almost full or too slow, else 0.")
	fileStale        = desc("config_file_stale", "1 while the apps in this node's configuration file are ignored because the cluster has newer ones, else 0.")
	linkOverflows    = desc("link_overflows_total", "Links to other nodes that were reset because their queue was full.")
)

// Describe sends nothing: which metrics there are depends on the sources that are given.
func (c *Collector) Describe(chan<- *prometheus.Desc) {}

// Collect reads all sources once.
func (c *Collector) Collect(out chan<- prometheus.Metric) {
	if c.sources.Node != nil {
		collectNode(out, c.sources.Node())
	}
	if c.sources.Disk != nil {
		collectDisk(out, c.sources.Disk())
	}
	if c.sources.Clock != nil {
		collectClock(out, c.sources.Clock())
	}
	if c.sources.FileStale != nil {
		gauge(out, fileStale, one(c.sources.FileStale()))
	}
	if c.sources.Log != nil {
		collectLog(out, c.sources.Log())
	}
	if c.sources.Rules != nil {
		for _, r := range c.sources.Rules() {
			collectRule(out, r)
		}
	}
	if c.sources.Traffic != nil {
		collectTraffic(out, c.sources.Traffic())
	}
	if c.sources.Limits != nil {
		for _, l := range c.sources.Limits() {
			collectLimit(out, l)
		}
	}
	if c.sources.Stored != nil {
		if s := c.sources.Stored(); s != nil {
			collectStored(out, s)
		}
	}
	if c.sources.Certificates != nil {
		for _, s := range c.sources.Certificates() {
			gauge(out, certExpires, s.Expires.Unix(), s.Listener)
		}
	}
	if c.sources.Links != nil {
		for _, l := range c.sources.Links() {
			gauge(out, linkUp, one(l.Up), l.Node)
			gauge(out, linkRelayed, one(l.Relayed), l.Node)
		}
	}
}

func collectNode(out chan<- prometheus.Metric, s NodeStats) {
	gauge(out, connections, s.Connections)
	gauge(out, attachments, s.Attachments)
	gauge(out, channels, s.ChannelsOpen)
	gauge(out, occupied, s.ChannelsOccupied)
	gauge(out, partitions, s.PartitionsOpen, "open")
	gauge(out, partitions, s.Rebuilding, "rebuilding")
	gauge(out, uncopied, s.Uncopied)
	gauge(out, leaseHeld, one(s.LeaseHeld))
	counter(out, messages, s.MessagesIn, "in")
	counter(out, messages, s.MessagesOut, "out")
	counter(out, mailboxFull, s.MailboxFull)
	counter(out, outboxFull, s.OutboxFull)
	counter(out, proxyFailures, s.ProxyFailures)
	counter(out, lostLogLines, s.LostLogLines)
	counter(out, spans, s.SpansSent, "sent")
	counter(out, spans, s.SpansDropped, "dropped")
	for cause, lost := range s.Stalled {
		out <- prometheus.MustNewConstMetric(stalled, prometheus.CounterValue, lost.Seconds(), cause)
	}
}

func collectLog(out chan<- prometheus.Metric, s LogStats) {
	gauge(out, leader, one(s.Leader))
	gauge(out, term, s.Term)
	counter(out, logRepairs, s.StaleDetected, "stale")
	counter(out, logRepairs, s.DamageDiscarded, "damaged")
	gauge(out, index, s.LastIndex, "stored")
	gauge(out, index, s.CommitIndex, "committed")
	gauge(out, index, s.AppliedIndex, "applied")
	counter(out, appliedBytes, s.AppliedBytes)
	out <- prometheus.MustNewConstSummary(commitSeconds, s.Commits, s.CommitTime.Seconds(), nil)
	counter(out, transitions, s.Transitions)
	gauge(out, firstSeq, s.FirstSeq)
	gauge(out, lastSeq, s.LastSeq)
	gauge(out, occupiedAll, s.Occupied)
}

func collectRule(out chan<- prometheus.Metric, s RuleStats) {
	if s.Events {
		gauge(out, ruleLag, s.Lag, s.App, s.Rule)
	}
	if s.Leading {
		gauge(out, ruleLagTime, s.LagTime.Seconds(), s.App, s.Rule)
	}
	gauge(out, ruleLast, s.LastSent, s.App, s.Rule)
	counter(out, ruleSent, s.Sent, s.App, s.Rule)
	counter(out, ruleAttempts, s.Attempts, s.App, s.Rule)
	for kind, n := range s.Failures {
		counter(out, ruleFailures, n, s.App, s.Rule, kind)
	}
	counter(out, ruleSkipped, s.Skipped, s.App, s.Rule)
	counter(out, ruleGaps, s.Gaps, s.App, s.Rule)
	gauge(out, ruleBackoff, one(s.InBackoff), s.App, s.Rule)
	gauge(out, rulePaused, one(s.Paused), s.App, s.Rule)
	gauge(out, ruleParked, float64(s.Parked), s.App, s.Rule)
	gauge(out, ruleDeadLetters, float64(s.DeadLetters), s.App, s.Rule)
}

func collectLimit(out chan<- prometheus.Metric, s LimitStats) {
	if s.Soft > 0 {
		gauge(out, limitSet, s.Soft, s.Scope, s.ID, s.Limit, "soft")
	}
	if s.Hard > 0 {
		gauge(out, limitSet, s.Hard, s.Scope, s.ID, s.Limit, "hard")
	}
	if s.Measured {
		gauge(out, limitValue, s.Value, s.Scope, s.ID, s.Limit)
	}
	gauge(out, limitLevel, s.Level, s.Scope, s.ID, s.Limit)
	counter(out, limitRefused, s.Refused, s.Scope, s.ID, s.Limit)
}

func collectStored(out chan<- prometheus.Metric, s *StoredStats) {
	for _, sum := range s.Sums {
		gauge(out, storedCount, sum.Publishes, sum.App, sum.Namespace)
		gauge(out, storedBytes, sum.Bytes, sum.App, sum.Namespace)
	}
	gauge(out, storedDisk, s.DiskBytes)
	gauge(out, storedLacks, s.Fetching)
	counter(out, storedFetched, uint64(s.Fetched))
	gauge(out, storedUnverified, s.Unverified)
	counter(out, storedRecovered, uint64(s.Recovered))
	gauge(out, storedRefuses, one(s.Refuses))
	s.Health.collect(out)
}

func collectTraffic(out chan<- prometheus.Metric, s TrafficStats) {
	counter(out, linkBytes, s.SentBytes, "out")
	counter(out, linkBytes, s.ReceivedBytes, "in")
	counter(out, linkBroken, s.Broken)
	counter(out, linkOverflows, s.Overflows)
}

func gauge[N int | int64 | uint64 | float64](out chan<- prometheus.Metric, d *prometheus.Desc, v N, labels ...string) {
	out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), labels...)
}

func counter(out chan<- prometheus.Metric, d *prometheus.Desc, v uint64, labels ...string) {
	out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
}

func one(b bool) int {
	if b {
		return 1
	}
	return 0
}
