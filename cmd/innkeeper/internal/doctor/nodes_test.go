package doctor

import (
	"net/http"
	"testing"
	"time"

	"innkeeper/transport/errcode"
	"innkeeper/transport/web/probe"
)

// A test cannot set the clock of a real node, so this one gives the node's probe handler another clock.
func TestClockDifference(t *testing.T) {
	for ahead, want := range map[time.Duration]string{
		0:                 "ok clock",
		time.Minute:       "warning clock the clock of n1 is ",
		20 * time.Minute:  "failed clock the clock of n1 is 20m0s ahead of this machine's",
		-20 * time.Minute: "failed clock the clock of n1 is 20m0s behind this machine's",
	} {
		probes := probe.New(probe.Config{
			Describe: func() probe.Node {
				return probe.Node{ID: "n1", Cluster: "c", TimeMs: time.Now().Add(ahead).UnixMilli()}
			},
			Authenticate: func(*http.Request, string) (probe.App, *errcode.Error) { return probe.App{ID: "shop"}, nil },
			Client:       func(*http.Request) probe.Client { return probe.Client{} },
			Unavailable:  func() string { return "" },
			Fail:         func(w http.ResponseWriter, _ *http.Request, err *errcode.Error) { w.WriteHeader(err.StatusCode) },
		})
		out, _ := run(Cmd{}, listen(t, probes.ServeHTTP))
		probes.Close()
		wantIn(t, out, want)
	}
}

func TestSlowResponseIsNoClockDifference(t *testing.T) {
	var c census
	sent := time.Now()
	c.add(probe.Node{TimeMs: sent.UnixMilli()}, sent, sent.Add(time.Hour))
	if r := judgeClocks(c.seen, ably); r.Status != passed {
		t.Errorf("%+v", r)
	}
}

func TestNodesDuringAnUpgrade(t *testing.T) {
	seen := []sighting{{Node: probe.Node{ID: "a", Cluster: "c", Version: "0.10.0"}}, {Node: probe.Node{ID: "b", Cluster: "c", Version: "0.11.0"}}}
	for count, want := range map[int]string{1: passed, 2: info} {
		if r := judgeNodes(seen[:count], "c"); r.Status != want {
			t.Errorf("%d responses: %+v, want %s", count, r, want)
		}
	}
}
