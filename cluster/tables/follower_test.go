package tables_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
)

// peers are Followers of one log.
type peers map[string]*tables.Follower

type peer struct {
	all  peers
	self string
}

func (p peer) Others() (list []string) {
	for node := range p.all {
		if node != p.self {
			list = append(list, node)
		}
	}
	return list
}

func (p peer) Applied(ctx context.Context, node string, question []byte) error {
	return p.all[node].Answer(ctx, question)
}

func TestSpreadWaitsForAllMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, end := context.WithCancel(t.Context())
		all := peers{}
		applied := map[string]string{}
		var mu sync.Mutex
		var running sync.WaitGroup
		logs := map[string]*tablestest.Log{}
		for _, node := range []string{"a", "b"} {
			logs[node] = tablestest.New() // replicas, of which b is behind
			all[node] = tables.NewFollower(tables.FollowerConfig{
				Tables: logs[node], Peers: peer{all, node}, Logger: slog.New(slog.DiscardHandler),
				Handlers: []tables.Handler{{Table: "apps", Update: func(c tables.Changes) {
					mu.Lock()
					defer mu.Unlock()
					if len(c.Written) > 0 {
						applied[node] = string(c.Written[0].Value)
					}
				}}},
			})
		}
		for _, f := range all {
			running.Go(func() { f.Run(ctx) })
		}
		put := func(node string) uint64 {
			version, err := logs[node].Put(ctx, tables.Put{Table: "apps", Key: "shop", Value: []byte("new")})
			if err != nil {
				t.Error(err)
			}
			return version
		}
		spread := make(chan error, 1)
		version := put("a")
		go func() { spread <- all["a"].Spread(ctx, "apps", version) }()
		synctest.Wait()
		select {
		case err := <-spread:
			t.Fatalf("spread returned while a member is behind: %v", err)
		default:
		}
		put("b")
		if err := <-spread; err != nil || applied["a"] != "new" || applied["b"] != "new" {
			t.Errorf("spread: %v, applied %v", err, applied)
		}
		version = put("a")
		if err := all["a"].Spread(ctx, "apps", version); err != nil {
			t.Errorf("a member that does not answer fails the change: %v", err)
		}
		end()
		running.Wait()
		if err := all["a"].Wait(t.Context(), "apps", version+1); err == nil || errors.Is(err, context.Canceled) {
			t.Errorf("waiting on a node that has stopped: %v", err)
		}
	})
}

// A table is applied again after a table that it depends on, and not otherwise.
func TestHandlersThatDependOnOthers(t *testing.T) {
	log := tablestest.New()
	var ran []string
	note := func(table string) func(tables.Changes) { return func(tables.Changes) { ran = append(ran, table) } }
	f := tables.NewFollower(tables.FollowerConfig{
		Tables: log, Logger: slog.New(slog.DiscardHandler), Changed: func(table string, _ tables.Changes) { ran = append(ran, "changed") },
		Handlers: []tables.Handler{
			{Table: "apps", Update: note("apps")}, {Table: "revocations", Update: note("revocations")}, {Table: "limits", After: []string{"apps"}, Update: note("limits")},
		},
	})
	for _, c := range []struct {
		table string
		want  []string
	}{
		{"apps", []string{"apps", "changed", "limits", "changed"}},
		{"limits", []string{"limits", "changed"}},
		{"revocations", []string{"revocations", "changed"}},
		{"others", nil},
	} {
		if _, err := log.Put(t.Context(), tables.Put{Table: c.table, Key: "k"}); err != nil {
			t.Fatal(err)
		}
		ran = nil
		f.Update()
		if !slices.Equal(ran, c.want) {
			t.Errorf("after a change of %s ran %q, want %q", c.table, ran, c.want)
		}
	}
	if err := f.Wait(t.Context(), "others", 1); err != nil {
		t.Errorf("a table without a handler: %v", err)
	}
}

// A handler can have a later table applied again, and its own change counts as applied only after that.
func TestAHandlerInvalidatesALaterTable(t *testing.T) {
	log := tablestest.New()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	var f *tables.Follower
	var version uint64
	reapplied := false
	f = tables.NewFollower(tables.FollowerConfig{Tables: log, Logger: slog.New(slog.DiscardHandler), Handlers: []tables.Handler{
		{Table: "file", Update: func(c tables.Changes) {
			version = c.Version
			if !c.Complete {
				f.Invalidate("apps")
			}
		}},
		{Table: "apps", Update: func(c tables.Changes) {
			reapplied = c.Complete
			if f.Wait(ended, "file", version) == nil {
				t.Error("the change counts as applied before the later handler has run")
			}
		}},
	}})
	for range 2 {
		if _, err := log.Put(t.Context(), tables.Put{Table: "file", Key: "k"}); err != nil {
			t.Fatal(err)
		}
		f.Update()
	}
	if err := f.Wait(ended, "file", version); err != nil || !reapplied {
		t.Errorf("applied again: %v, error: %v", reapplied, err)
	}
}

// The table changes between the runs of its two handlers.
func TestEachHandlerOfATableReceivesEveryChange(t *testing.T) {
	log := tablestest.New()
	put := func(key string) uint64 {
		version, err := log.Put(t.Context(), tables.Put{Table: "accounts", Key: key})
		if err != nil {
			t.Fatal(err)
		}
		return version
	}
	var keys [2][]string
	handler := func(i int) tables.Handler {
		return tables.Handler{Table: "accounts", Update: func(c tables.Changes) { keys[i] = slices.AppendSeq(keys[i], c.Keys) }}
	}
	var version uint64
	f := tables.NewFollower(tables.FollowerConfig{Tables: log, Logger: slog.New(slog.DiscardHandler), Handlers: []tables.Handler{
		handler(0), {Table: "writer", Update: func(tables.Changes) { version = put("b") }}, handler(1),
	}})
	expect := func(want ...string) {
		t.Helper()
		for i := range keys {
			if !slices.Equal(keys[i], want) {
				t.Errorf("handler %d has received %q, want %q", i, keys[i], want)
			}
		}
	}
	put("a")
	f.Reapply("writer")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if f.Wait(ended, "accounts", version) == nil {
		t.Error("a change counts as applied before the first handler has it")
	}
	f.Update()
	expect("a", "b")
	if err := f.Wait(ended, "accounts", version); err != nil {
		t.Errorf("a change that both handlers have: %v", err)
	}
	f.Reapply("accounts")
	expect("a", "b", "a", "b")
}
