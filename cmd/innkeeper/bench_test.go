package main

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"innkeeper/cmd/innkeeper/internal/cli"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

// TestBench: all that is published arrives, paced and as fast as it goes, and a signal ends it with a summary.
func TestBench(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s)
	env := s.reach()
	for _, args := range [][]string{{"--rate", "100"}, {"-p", "2", "-s", "6", "--channels", "3", "--size", "300"}, {"-p", "3", "-s", "2"}} {
		var r cli.BenchResult
		out := begin(t, env, nil, append([]string{"bench", "--duration", "1s", "--json"}, args...)...).done()
		if err := json.Unmarshal([]byte(out), &r); err != nil || r.Published < 1 || r.Delivered < r.Published || r.Missing != 0 || r.P50 <= 0 || r.P50 > r.Max {
			t.Errorf("%v: %s, %v", args, out, err)
		}
	}
	subscribed := func() (names []string) {
		var list []cli.ChannelSummary
		if err := json.Unmarshal([]byte(begin(t, env, nil, "channels", "list", "bench:", "--json").done()), &list); err != nil {
			t.Fatal(err)
		}
		for _, c := range list {
			if c.Subscribers > 0 {
				names = append(names, c.Channel)
			}
		}
		return names
	}
	earlier := subscribed() // the node may not have noticed yet that the clients of the runs above are gone
	long := begin(t, env, nil, "bench", "--duration", "1h", "--rate", "1000")
	var busy []string
	for len(busy) == 0 {
		busy = slices.DeleteFunc(subscribed(), func(name string) bool { return slices.Contains(earlier, name) })
	}
	begin(t, env, nil, "subscribe", busy[0], "--count", "1").done()
	long.signals <- syscall.SIGINT
	if out := long.done(); !strings.Contains(out, "latency") {
		t.Errorf("no summary: %s", out)
	}
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"--key", "demo.root:wrong"}, terminal.ExitRefused, "unknown key"},
		{[]string{"--url", "127.0.0.1:1"}, terminal.ExitRefused, "127.0.0.1:1: connection refused"},
		{[]string{"--size", "1"}, terminal.ExitUsage, "--size"},
		{[]string{"--channels", "11"}, terminal.ExitUsage, "--subscribers"},
	} {
		if b := begin(t, env, nil, append([]string{"bench"}, c.args...)...); b.exit() != c.code || !strings.Contains(b.err.String(), c.says) {
			t.Errorf("%q: %s", c.args, b.err.String())
		}
	}
}
