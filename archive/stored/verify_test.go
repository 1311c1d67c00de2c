package stored

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"innkeeper/archive"
	"innkeeper/channel"
	"innkeeper/channel/frame"
)

// snapshot copies the disk of a node, which is restarted for that, and returns a function that restores the copy while the node is stopped.
func (w *world) snapshot(node string) (restore func()) {
	w.Helper()
	w.stop(node)
	copied := w.TempDir()
	if err := os.CopyFS(copied, os.DirFS(w.dirs[node])); err != nil {
		w.Fatal(err)
	}
	w.start(node)
	return func() { w.dirs[node] = copied }
}

// publishWithID writes one message with an idempotency key to the disks of nodes.
func (w *world) publishWithID(id string, n int, nodes ...string) {
	w.Helper()
	data := frame.AppendToGateway(nil, &frame.Delivery{
		Serial: fmt.Sprintf("%014d-000@x", w.began+int64(n)), TimeMs: w.began + int64(n), ID: id, Messages: []frame.Message{{Name: "m"}},
	})
	for _, node := range nodes {
		w.await("message", func(done func()) { w.runs[node].Write(lobby, hour, []channel.Stored{{At: w.at(n), Data: data}}, done) })
	}
}

// onDisk lists the messages on a node's own disk.
func (w *world) onDisk(node string) string {
	var got []int64
	if err := w.runs[node].store.Load().Read(channelOf(lobby), archive.Range{}, func(at archive.Serial, _ []byte) bool {
		got = append(got, at.Ms-w.began)
		return true
	}); err != nil {
		w.Fatal(err)
	}
	return fmt.Sprint(got)
}

// verifiedWith waits until nodes are verified, and checks what is on their disks.
func (w *world) verifiedWith(want string, nodes ...string) {
	w.Helper()
	for _, node := range nodes {
		m := w.runs[node]
		w.eventually("verification of "+node, func() bool {
			m.mu.RLock()
			defer m.mu.RUnlock()
			return m.verified(place{1, 0})
		})
	}
	for _, node := range nodes {
		if got := w.onDisk(node); got != want {
			w.Errorf("the disk of %s has %s, want %s", node, got, want)
		}
	}
}

// replicated starts the nodes a, b and c. The first two are in sync.
func replicated(t *testing.T) *world {
	w := newWorld(t)
	for _, node := range []string{"a", "b", "c"} {
		w.start(node)
	}
	w.joins("a", 0)
	w.joins("b", 0, "a")
	w.verifiedWith("[]", "a", "b")
	return w
}

// All nodes stop, and node a returns without the last acknowledged messages. None is lost, whichever node owns the partition next.
func TestStaleDiskIsRepaired(t *testing.T) {
	faults := map[string]func(w *world, restore func()){
		"restored": func(_ *world, restore func()) { restore() },
		"wiped":    func(w *world, _ func()) { w.dirs["a"] = w.TempDir() },
		"truncated": func(w *world, _ func()) {
			logs, _ := filepath.Glob(filepath.Join(w.dirs["a"], "*.log"))
			for _, name := range logs {
				if err := os.Truncate(name, 0); err != nil {
					w.Fatal(err)
				}
			}
		},
	}
	for name, fault := range faults {
		for _, roles := range [][2]string{{"a", "b"}, {"a", "c"}, {"b", "a"}, {"c", "a"}, {"c", "b"}} {
			owner, replica := roles[0], roles[1]
			t.Run(fmt.Sprintf("%s, owner %s, replica %s", name, owner, replica), func(t *testing.T) {
				w := replicated(t)
				w.publish(1, 2, "a", "b")
				restore := w.snapshot("a")
				w.publish(3, 4, "a", "b")
				w.stop("a", "b", "c")
				fault(w, restore)
				for _, node := range []string{"a", "b", "c"} {
					w.start(node)
				}
				if got := w.onDisk("a"); got == "[1 2 3 4]" {
					t.Fatal("the fault lost nothing")
				}
				switch {
				case owner == "c":
					w.joins("c", 10, "a", "b")
				case w.runs[owner].Since(1, 0) == channel.Stamp{}:
					w.joins(owner, 10, "b")
				default:
					w.runs[owner].Verify(1, 0)
				}
				w.joins(replica, 11, owner)
				w.eventually("successful read", func() bool {
					got := w.read(owner, channel.StoredRange{}, 0)
					if got != "1 2 3 4" && !strings.HasSuffix(got, "error") {
						t.Fatalf("the owner serves %q", got)
					}
					return got == "1 2 3 4"
				})
				w.publish(12, 12, owner, replica)
				w.verifiedWith("[1 2 3 4 12]", owner, replica)
				w.stop("a", "b", "c")
			})
		}
	}
}

// The only up-to-date node returns after the stale one has served and chosen a new replica. It keeps its messages, and both others get them.
func TestUpToDateNodeReturnsLate(t *testing.T) {
	w := replicated(t)
	w.publish(1, 2, "a", "b")
	restore := w.snapshot("a")
	w.publish(3, 4, "a", "b")
	w.stop("a", "b", "c")
	restore()
	a := w.start("a")
	w.start("c")
	a.Verify(1, 0)
	w.joins("c", 10, "a")
	w.publish(11, 11, "a", "c")
	w.whole("1 2 11", 0, "a", "c")
	if got := a.Stats().Unverified; got != 1 {
		t.Errorf("%d partitions are unverified while a member is down, want 1", got)
	}
	w.start("b")
	w.joins("b", 20, "a")
	w.verifiedWith("[1 2 3 4 11]", "a", "b", "c")
	if got := a.Stats().Recovered; got != 2 {
		t.Errorf("%d publishes were recovered, want 2", got)
	}
	w.stop("a", "b", "c")
}

// A read that must be complete waits for a member that has not returned yet, but not for one that stays away.
func TestCompleteReadsWaitForReturningMembers(t *testing.T) {
	w := replicated(t)
	w.publish(1, 1, "a", "b")
	w.publish(2, 2, "b")
	w.stop("a", "b", "c")
	a := w.start("a")
	a.Verify(1, 0)
	expect := func(when string, r channel.StoredRange, want string) {
		t.Helper()
		if got := w.read("a", r, 0); got != want {
			t.Errorf("%s: read %q, want %q", when, got, want)
		}
	}
	complete := channel.StoredRange{Complete: true}
	expect("an ordinary read", channel.StoredRange{}, "1")
	expect("while b and c are down", complete, "error")
	w.start("b")
	expect("while c is down", complete, "error")
	a.absences.since.Store("c", time.Now().Add(-returnGrace))
	expect("after the grace period", complete, "1 2")
	if got := a.CompleteSince(1, 0); got != (channel.Stamp{}) {
		t.Errorf("the partition is complete since %v without c", got)
	}
	w.stop("a", "b")
}

// A stale owner serves the messages of other members before it has copied them, but not those that were deleted or retried.
func TestReadsIncludeUnmergedMembers(t *testing.T) {
	w := replicated(t)
	w.publish(1, 2, "a", "b")
	w.publish(3, 3, "b")
	w.publishAs("alice", 4, 4, "b")
	w.publishWithID("x", 5, "b")
	w.publishWithID("x", 6, "a")
	w.publish(7, 7, "c")
	w.stop("a")
	a := w.start("a")
	if err := a.Delete(t.Context(), "demo", "", "alice"); err != nil {
		t.Fatal(err)
	}
	for range fetchesMax {
		a.slots <- struct{}{} // holds up the merge
	}
	a.Verify(1, 0)
	if got := w.read("a", channel.StoredRange{}, 0); got != "1 2 3 6 7" {
		t.Errorf("forwards: %s", got)
	}
	if got := w.read("a", channel.StoredRange{Until: w.at(6), Backwards: true}, 3); got != "6 3 2" {
		t.Errorf("backwards: %s", got)
	}
	// b does answer the probe that precedes the merge, which can end the outage that is noted here.
	w.eventually("a read without a member that does not answer", func() bool {
		a.outages.note("b", time.Now().Add(-outageGrace))
		return w.read("a", channel.StoredRange{}, 0) == "1 2 6 7"
	})
	for range fetchesMax {
		<-a.slots
	}
	w.verifiedWith("[1 2 3 6 7]", "a")
	w.stop("a", "b", "c")
}

// Power fails when a publish has reached only the disk of b, which returns after the others. The retry is stored once on every disk, whether
// it arrives before or after b is back.
func TestRetryAfterPowerFailureIsStoredOnce(t *testing.T) {
	for _, early := range []bool{true, false} {
		t.Run(fmt.Sprint("retry before the return: ", early), func(t *testing.T) {
			w := replicated(t)
			w.publishWithID("w", 1, "a", "b")
			w.publishWithID("x", 2, "b")
			w.stop("a", "b", "c")
			w.start("a").Verify(1, 0)
			w.start("c")
			w.joins("c", 10, "a")
			if early {
				w.publishWithID("x", 11, "a", "c")
			}
			w.start("b")
			w.joins("b", 20, "a")
			want := "[1 11]"
			if !early {
				w.verifiedWith("[1 2]", "a", "c")
				w.verifiedWith("[1 2]", "b")
				w.publishWithID("x", 21, "a", "b", "c")
				want = "[1 21]"
			}
			w.verifiedWith(want, "a", "b", "c")
			w.stop("a", "b", "c")
		})
	}
}

// Node a merges a publish that only b had. Afterwards b and c fetch from a, so the publish is disputed on neither of them.
func TestRetryIsStoredOnceOnNodesThatFetchAfterTheMerge(t *testing.T) {
	for _, early := range []bool{true, false} {
		t.Run(fmt.Sprint("retry before the fetch: ", early), func(t *testing.T) {
			w := replicated(t)
			w.publishWithID("w", 1, "a", "b")
			w.publishWithID("x", 2, "b")
			w.runs["a"].Distrust()
			w.verifiedWith("[1 2]", "a")
			if early {
				w.publishWithID("x", 21, "b", "c") // it has not reached a yet
			}
			w.joins("b", 20, "a")
			w.joins("c", 20, "a")
			if !early {
				w.verifiedWith("[1 2]", "b", "c")
				w.publishWithID("x", 21, "b", "c")
			}
			w.publishWithID("x", 21, "a")
			w.verifiedWith("[1 21]", "a", "b", "c")
			w.stop("a", "b", "c")
		})
	}
}

// Node a is cut off with a publish that no other node has. It receives the retry with the backlog when it joins again, so neither a fetch
// nor a merge has anything to copy.
func TestRetryFromTheBacklogIsStoredOnce(t *testing.T) {
	for name, catchUp := range map[string]func(w *world){
		"merge": func(w *world) { w.runs["a"].Distrust() },
		"fetch from a node whose copy begins later": func(w *world) { w.joins("a", 20, "c") },
	} {
		t.Run(name, func(t *testing.T) {
			w := replicated(t)
			w.joins("c", 10)
			w.verifiedWith("[]", "c")
			w.publishWithID("x", 2, "a")
			w.publishWithID("x", 11, "a", "b", "c")
			catchUp(w)
			w.verifiedWith("[11]", "a")
			if got := w.runs["a"].Stats().Recovered; got != 0 {
				t.Errorf("%d publishes were recovered, want 0", got)
			}
			w.stop("a", "b", "c")
		})
	}
}

// An id that is used again after the retry window is a different message.
func TestReusedIDIsKept(t *testing.T) {
	w := replicated(t)
	w.publishWithID("x", 1, "b")
	w.publishWithID("x", 130_000, "a")
	w.runs["a"].Distrust()
	w.verifiedWith("[1 130000]", "a")
	w.stop("a", "b", "c")
}

// A verified owner proves that a message which only the former owner has was never acknowledged. It stops doing so when it loses data.
func TestVerifiedSourceRemovesUnacknowledged(t *testing.T) {
	w := replicated(t)
	w.publish(1, 2, "a", "b")
	w.publish(3, 3, "a")
	w.stop("a")
	a := w.start("a")
	w.joins("a", 10, "b")
	w.verifiedWith("[1 2]", "a", "b")

	before, err := a.ask(t.Context(), "b", question{place{1, 0}, serialOf(w.at(10))})
	if err != nil || !before.verified {
		t.Fatalf("b answers %+v, %v", before, err)
	}
	w.runs["b"].Distrust()
	if err := a.fencedArchiveOf("b", before.session).Read(channelOf(lobby), archive.Range{}, func(archive.Serial, []byte) bool { return true }); err == nil {
		t.Error("a transfer continues after its source has lost data")
	}
	w.stop("a", "b", "c")
}

// A backup never silently lacks the messages that a stale owner has yet to recover.
func TestBackupNeedsAVerifiedOwner(t *testing.T) {
	w := replicated(t)
	w.publish(1, 2, "a", "b")
	w.publish(3, 3, "b")
	w.stop("a", "b")
	w.setOwner("a")
	w.start("a").Verify(1, 0)
	for _, node := range []string{"a", "c"} {
		if _, err := w.runs[node].Backup(t.Context()); err == nil || !strings.Contains(err.Error(), "compared with b") {
			t.Errorf("backup on %s while b is down: %v", node, err)
		}
	}
	w.start("b")
	w.verifiedWith("[1 2 3]", "a")
	write, err := w.runs["c"].Backup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	if err := write(&file); err != nil {
		t.Fatal(err)
	}
	if n, err := Restore(&file, t.TempDir(), nil); err != nil || n.Publishes != 3 {
		t.Errorf("restored %+v, %v; want 3 publishes", n, err)
	}
	w.stop("a")
	w.start("a")
	if err := write(&file); err == nil {
		t.Error("a backup succeeds although the owner restarted after it began")
	}
	w.stop("a", "b", "c")
}
