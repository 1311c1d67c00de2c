package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"innkeeper/actor/std/parallel"
)

const (
	// The pause between two rounds of polls grows with the cluster, so that a viewer causes at most 200 requests per second.
	minPause     = 250 * time.Millisecond
	pausePerNode = 5 * time.Millisecond
	maxPause     = watchLease / 3
	pollTimeout  = 2 * time.Second
)

// Cluster is how a viewer reaches the other nodes and the partition log.
type Cluster struct {
	Others func() []string // including gateway nodes
	Ask    func(ctx context.Context, node string, request []byte) ([]byte, error)
	// LastSeq returns the newest event of the partition log. StateEvents returns some of an app's events after a seq, and where to continue.
	LastSeq     func() uint64
	StateEvents func(app string, after uint64) (list []Entry, next uint64)
}

// Batch is the result of one round of polls.
type Batch struct {
	Entries []Entry   `json:"entries"`           // oldest first
	Skipped uint64    `json:"skipped,omitempty"` // entries that matched the filter but were not sampled
	Nodes   int       `json:"nodes"`             // that answered
	Missing []Missing `json:"missing,omitempty"`
}

// Missing is a node whose entries a batch lacks.
type Missing struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

// viewer merges the entries of all nodes for one reader.
type viewer struct {
	hub     *Hub
	cluster Cluster
	request poll
	tallies map[string]*tally // by node; "" is this one

	// Every core node has the partition log, so the viewer samples state events itself.
	seq        uint64
	state      *sampler
	stateTally tally
}

func newViewer(hub *Hub, cluster Cluster, f Filter) *viewer {
	return &viewer{hub: hub, cluster: cluster, request: poll{Viewer: rand.Text(), Filter: f}, seq: cluster.LastSeq(), state: newSampler(1)}
}

// next polls all nodes. It fails only if this node refuses the watch.
func (v *viewer) next(ctx context.Context) (Batch, error) {
	nodes := v.cluster.Others()
	slices.Sort(nodes)
	v.request.Nodes = len(nodes) + 1
	own, err := v.hub.poll(v.request)
	if err != nil {
		return Batch{}, err
	}
	b, tallies := Batch{Entries: []Entry{}}, map[string]*tally{}
	add := func(node string, s sample, err error) {
		tallies[node] = cmp.Or(v.tallies[node], new(tally))
		if err != nil {
			b.Missing = append(b.Missing, Missing{node, err.Error()})
			return
		}
		b.Entries, b.Skipped, b.Nodes = append(b.Entries, s.Entries...), b.Skipped+tallies[node].skipped(s), b.Nodes+1
	}
	add("", own, nil)
	state := v.stateEvents()
	samples, errs := v.ask(ctx, nodes)
	for i, node := range nodes {
		add(node, samples[i], errs[i])
	}
	v.tallies = tallies
	b.Entries, b.Skipped = append(b.Entries, state.Entries...), b.Skipped+v.stateTally.skipped(state)
	slices.SortStableFunc(b.Entries, func(a, b Entry) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
	return b, nil
}

func (v *viewer) stateEvents() sample {
	var list []Entry
	list, v.seq = v.cluster.StateEvents(v.request.Filter.App, v.seq)
	for i := range list {
		if v.request.Filter.matches(&list[i]) {
			v.state.offer(time.Since(v.hub.started), &list[i])
		}
	}
	return v.state.drain()
}

// ask sends the current request to nodes in parallel.
func (v *viewer) ask(ctx context.Context, nodes []string) ([]sample, []error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	request, _ := json.Marshal(v.request) // plain data
	return parallel.Map(nodes, func(node string) (s sample, err error) {
		answer, err := v.cluster.Ask(ctx, node, request)
		if err == nil {
			err = json.Unmarshal(answer, &s)
		} else if ctx.Err() != nil {
			err = errors.New("it did not answer in time")
		}
		return s, err
	})
}

func (v *viewer) pause() time.Duration {
	return min(max(minPause, time.Duration(v.request.Nodes)*pausePerNode), maxPause)
}

// close stops the watches. Those on unreachable nodes end with their lease.
func (v *viewer) close(ctx context.Context) {
	v.hub.stop(v.request.Viewer)
	v.request.Stop = true
	v.ask(ctx, v.cluster.Others())
}
