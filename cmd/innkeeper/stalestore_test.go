package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// All nodes are killed, and one returns with an earlier copy of its message store. Every acknowledged message is still served, also after the
// cluster has been killed once more.
func TestStaleMessageStoreIsRepaired(t *testing.T) {
	t.Parallel()
	const channels = 16
	sites := lasting(t)
	start := func() (kill func()) {
		var nodes []*process
		for _, s := range sites {
			nodes = append(nodes, s.serve(t))
		}
		for i, s := range sites {
			nodes[i].ready(s)
		}
		for _, s := range sites {
			until(t, "in-sync replicas", s.copied)
		}
		return func() {
			for _, n := range nodes {
				n.kill()
			}
		}
	}
	publish := func(id string) {
		for c := range channels {
			until(t, "acknowledgement", func() bool { return sites[c%3].publish(fmt.Sprint("chat:", c), id) })
		}
	}
	check := func(want string) {
		for c := range channels {
			var list []struct{ ID string }
			sites[c%3].get(t, fmt.Sprintf("/channels/chat:%d/messages?direction=forwards", c), &list)
			if got := fmt.Sprint(list); got != want {
				t.Errorf("chat:%d has %s, want %s", c, got, want)
			}
		}
	}

	kill := start()
	store, snapshot := filepath.Join(sites[0].dir, "messages"), filepath.Join(t.TempDir(), "snapshot")
	publish("before")
	if err := os.CopyFS(snapshot, os.DirFS(store)); err != nil { // the store is idle
		t.Fatal(err)
	}
	publish("after")
	kill()
	if err := os.RemoveAll(store); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(snapshot, store); err != nil {
		t.Fatal(err)
	}

	kill = start()
	check("[{before} {after}]")
	publish("after") // a retry
	check("[{before} {after}]")
	kill()
	start()
	check("[{before} {after}]")
}
