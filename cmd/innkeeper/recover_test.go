package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// history returns the ids of the messages on a channel, oldest first.
func (s site) history(t *testing.T, channel string) (ids []string) {
	t.Helper()
	var list []struct{ ID string }
	s.get(t, "/channels/"+channel+"/messages?direction=forwards", &list)
	for _, m := range list {
		ids = append(ids, m.ID)
	}
	return ids
}

// TestRepairAndRecover damages the log of one node, which repairs itself. Then it kills all nodes and continues from that node's
// directory, with a second survivor. Together the two have a replica of every partition.
func TestRepairAndRecover(t *testing.T) {
	t.Parallel()
	sites := lasting(t)
	var nodes []*process
	for _, s := range sites {
		nodes = append(nodes, s.serve(t))
	}
	for i, s := range sites {
		nodes[i].ready(s)
	}
	replicated := func() bool { return !slices.ContainsFunc(sites, func(s site) bool { return !s.copied() }) }
	publishAll := func(id string) {
		until(t, "replicas", replicated)
		for i := range 12 {
			until(t, "an acknowledged publish", func() bool { return sites[1].publish(fmt.Sprint("chat:", i), id) })
		}
	}
	publishAll("first")

	nodes[0].kill()
	if err := os.Truncate(filepath.Join(sites[0].dir, "log.db"), 100); err != nil {
		t.Fatal(err)
	}
	nodes[0] = sites[0].serve(t).ready(sites[0])
	if log := nodes[0].err.String(); !strings.Contains(log, "Raft state was discarded") || !strings.Contains(log, "truncated") {
		t.Errorf("the log does not report the repair:\n%s", log)
	}
	publishAll("second")
	if code, _, errs := command("apps", "create", "shop", "--admin", sites[0].admin); code != terminal.ExitOK {
		t.Fatalf("apps create: code %d, %s", code, errs)
	}
	if code, _, errs := command("recover", "--data-dir", sites[0].dir); code != terminal.ExitRefused || !strings.Contains(errs, "in use") {
		t.Errorf("recover on a running node: code %d, %s", code, errs)
	}
	for _, p := range nodes {
		p.kill()
	}

	code, out, errs := command("recover", "--data-dir", sites[1].dir, "--dry-run")
	if code != terminal.ExitOK || strings.Contains(out, "new cluster") {
		t.Fatalf("dry run: code %d, %s%s", code, out, errs)
	}
	survivor := strings.Fields(out)[1]
	if code, out, errs := command("recover", "--data-dir", sites[0].dir, "--keep", survivor); code != terminal.ExitOK || !strings.Contains(out, "new cluster") {
		t.Fatalf("recover: code %d, %s%s", code, out, errs)
	}
	if code, out, errs := command("repair", "--data-dir", sites[1].dir, "--rejoin"); code != terminal.ExitOK {
		t.Fatalf("repair: code %d, %s%s", code, out, errs)
	}
	first, second := sites[0].serve(t), sites[1].serve(t)
	first.ready(sites[0])
	second.ready(sites[1])
	if _, out, errs := command("apps", "list", "--admin", sites[1].admin); !strings.Contains(out, "shop") {
		t.Errorf("the app that was committed last is missing: %s%s", out, errs)
	}
	for i := range 12 {
		channel := fmt.Sprint("chat:", i)
		until(t, "a publish after the recovery", func() bool { return sites[0].publish(channel, "third") })
		if got := sites[0].history(t, channel); !slices.Equal(got, []string{"first", "second", "third"}) {
			t.Errorf("%s has %q", channel, got)
		}
	}
}
