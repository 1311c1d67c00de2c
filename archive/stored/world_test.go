package stored

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/archive"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables/tablestest"
)

// patience bounds every wait of these tests.
const patience = 30 * time.Second

var (
	hour   = channel.Persist{Age: time.Hour}
	silent = slog.New(slog.DiscardHandler)
	lobby  = frame.Position{Hash: 7, App: "demo", Name: "chat:lobby"}
)

// world has the disks of several nodes that ask one another. One that is down answers nobody.
type world struct {
	*testing.T
	dirs  map[string]string
	log   *tablestest.Log
	began int64        // Unix time in ms
	most  atomic.Int64 // bytes of an app
	waits atomic.Int64 // for nodes that are down, in ns
	hung  sync.Map     // nodes that do not answer

	mu      sync.Mutex
	runs    map[string]*Messages
	owner   string
	inSync  []string
	members map[string]bool // have been started
	gone    map[string]bool // are cut off, but run
	free    map[string]int  // percent of disks; 100 where nothing is said
}

func newWorld(t *testing.T) *world {
	t.Parallel()
	return emptyWorld(t)
}

func emptyWorld(t *testing.T) *world {
	return &world{T: t, members: map[string]bool{}, dirs: map[string]string{}, runs: map[string]*Messages{}, gone: map[string]bool{}, free: map[string]int{}, log: tablestest.New(), began: time.Now().Add(-time.Minute).UnixMilli()}
}

// peers is the world as one node sees it.
type peers struct {
	*world
	self string
}

func (p peers) Table() ring.Table {
	p.mu.Lock()
	defer p.mu.Unlock()
	return ring.Table{Slots: []ring.Slot{{Owner: p.owner}}, Began: 1}
}
func (peers) Joined() bool          { return true }
func (peers) IsLeaving(string) bool { return false }
func (peers) IsMember(string) bool  { return true }
func (p peers) Nodes() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.members))
}

func (p peers) IsLive(node string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.runs[node] != nil && !p.gone[node]
}

func (p peers) Ask(ctx context.Context, node string, request []byte) ([]byte, error) {
	if err := p.awaitHung(ctx, node); err != nil {
		return nil, err
	}
	p.mu.Lock()
	other := p.runs[node]
	if p.gone[node] {
		other = nil
	}
	p.mu.Unlock()
	if other == nil {
		return nil, errors.New("down")
	}
	return other.Answer(ctx, p.self, request)
}

func (w *world) config(node string) Config {
	if w.dirs[node] == "" {
		w.dirs[node] = w.TempDir()
	}
	return Config{
		Node: node, Dir: w.dirs[node], Cluster: peers{w, node}, Log: w.log, Logger: silent,
		Spread:   func(context.Context, string, uint64) error { return nil },
		Known:    func() bool { return true },
		Persist:  func(string, string) channel.Persist { return hour },
		AppBytes: w.most.Load, Patience: func() time.Duration { return time.Duration(w.waits.Load()) },
		Retention: 2 * time.Minute, Replicas: 1,
		InSync: func(uint64, uint32) []string {
			w.mu.Lock()
			defer w.mu.Unlock()
			return slices.Clone(w.inSync)
		},
		CountInMemory: func(channel.Forgotten) map[string]int { return map[string]int{} },
		Forget:        func(channel.Forgotten) {}, Fail: func(err error) { w.Error(err) },
		free: func(*archive.Store) (free, total uint64, err error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if percent, said := w.free[node]; said {
				return uint64(percent), 100, nil
			}
			return 100, 100, nil
		},
	}
}

// fill leaves only so many percent of a node's disk free.
func (w *world) fill(node string, free int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.free[node] = free
}

func (w *world) start(node string) *Messages {
	w.Helper()
	m := w.open(w.config(node))
	m.Prepare(hour)
	return m
}

// open starts a node that keeps nothing until its Messages are prepared.
func (w *world) open(c Config) *Messages {
	w.Helper()
	m, err := Open(c)
	if err != nil {
		w.Fatal(err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.runs[c.Node], w.members[c.Node] = m, true
	return m
}

func (w *world) stop(nodes ...string) {
	w.Helper()
	for _, node := range nodes {
		w.mu.Lock()
		m := w.runs[node]
		delete(w.runs, node)
		w.mu.Unlock()
		if err := m.Close(); err != nil {
			w.Error(err)
		}
	}
}

// cut has nobody reach a node, or everybody again.
func (w *world) cut(node string, off bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gone[node] = off
}

func (w *world) setOwner(node string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.owner = node
}

func (w *world) at(n int) channel.Stamp { return channel.StampOf(w.began+int64(n), 0) }

// joins makes a node one that has everything from now on, and waits until that is on its disk.
func (w *world) joins(node string, at int, from ...string) {
	w.Helper()
	var holders []channel.Holders
	if len(from) > 0 {
		holders = []channel.Holders{{Layout: 1, Last: 1<<64 - 1, Nodes: from}}
	}
	w.await("mark", func(done func()) { w.runs[node].SetSince(1, 0, w.at(at), holders, done) })
}

func (w *world) await(what string, ask func(done func())) {
	w.Helper()
	written := make(chan struct{})
	ask(func() { close(written) })
	select {
	case <-written:
	case <-time.After(patience):
		w.Fatalf("no %s after %v", what, patience)
	}
}

// eventually polls what no event tells of.
func (w *world) eventually(what string, ok func() bool) {
	w.Helper()
	for end := time.Now().Add(patience); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			w.Fatalf("no %s after %v", what, patience)
		}
	}
}

// publish writes messages of a client to the disks of nodes.
func (w *world) publish(first, last int, nodes ...string) { w.publishAs("", first, last, nodes...) }

func (w *world) publishAs(client string, first, last int, nodes ...string) {
	w.Helper()
	for n := first; n <= last; n++ {
		data := frame.AppendToGateway(nil, &frame.Delivery{
			Serial: fmt.Sprintf("%014d-000@x", w.began+int64(n)), TimeMs: w.began + int64(n), Messages: []frame.Message{{Name: "m", ClientID: client}},
		})
		for _, node := range nodes {
			w.await("message", func(done func()) {
				w.runs[node].Write(lobby, hour, []channel.Stored{{At: w.at(n), Data: data}}, done)
			})
		}
	}
}

// read is what a node answers about the channel: the numbers of its messages.
func (w *world) read(node string, r channel.StoredRange, limit int) string {
	var got []string
	err := w.runs[node].Read(lobby, r, func(at channel.Stamp, _ []byte) bool {
		ms, _ := at.Parts()
		got = append(got, fmt.Sprint(ms-w.began))
		return len(got) != limit
	})
	if err != nil {
		got = append(got, "error")
	}
	return strings.Join(got, " ")
}

// whole waits until nodes have fetched everything, and checks that they have the same.
func (w *world) whole(want string, since int, nodes ...string) {
	w.Helper()
	for _, node := range nodes {
		w.eventually(node+" that has everything", func() bool { return w.runs[node].Stats().Fetching == 0 })
		if got := w.read(node, channel.StoredRange{}, 0); got != want {
			w.Errorf("%s has %s, want %s", node, got, want)
		}
		if got := w.runs[node].Since(1, 0); got != w.at(since) {
			w.Errorf("%s says that it has everything since %v, want %v", node, got, w.at(since))
		}
	}
}
