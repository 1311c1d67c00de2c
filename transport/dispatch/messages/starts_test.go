package messages

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/dispatch"
)

// A node that crashes after the commit of a file may not have recorded the start of a rule that the file adds.
func TestUnrecordedRuleStartsWithTheCommitOfItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, log := newTapWorld(t), tablestest.New()
		// expectStart runs a new process with one rule.
		expectStart := func(id string, committedMs, want int64) {
			t.Helper()
			e := New(Config{Source: w, Client: &http.Client{Transport: w}, CountStore: &CountStoreConfig{
				Log: log, Settled: log.ReadIndex, Keep: func(string) bool { return false }, FileCommittedMs: func() int64 { return committedMs },
			}})
			defer e.Close()
			if err := e.Replace("demo", []dispatch.Rule{tapRule(id, dispatch.SourceChannelMessage)}); err != nil {
				t.Fatal(err)
			}
			rest(time.Minute)
			e.withApp("demo", func(a *app) {
				if s := a.rules[0].start; !s.isKnown() || s.ms != want {
					t.Errorf("rule %s starts at %d, want %d", id, s.ms, want)
				}
			})
		}
		slack, now := startSlack.Milliseconds(), func() int64 { return time.Now().UnixMilli() }
		expectStart("first", now(), 0)
		committedMs := now()
		rest(time.Hour)
		expectStart("crashed", committedMs, committedMs-slack)
		expectStart("crashed", now(), committedMs-slack)
		expectStart("uncommitted", 0, now()-slack)
		expectStart("committed-later", now()+5000, now()-slack)
	})
}
