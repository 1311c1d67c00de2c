package stored

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/archive"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/tables"
)

// inFakeTime runs a test in which the nodes a and b are the in-sync replicas of the only partition, and both have 40 large messages.
// Messages with odd numbers are alice's.
func inFakeTime(t *testing.T, test func(*world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := emptyWorld(t)
		defer func() {
			for node := range w.members {
				if w.runs[node] != nil {
					w.stop(node)
				}
			}
		}()
		w.place("a", "b")
		for _, node := range []string{"a", "b"} {
			w.start(node)
			w.joins(node, 0)
		}
		for n := 1; n <= 40; n++ {
			data := frame.AppendToGateway(nil, &frame.Delivery{
				Serial: fmt.Sprintf("%014d-000@x", w.began+int64(n)), TimeMs: w.began + int64(n),
				Messages: []frame.Message{{ClientID: []string{"bob", "alice"}[n%2], Data: payload(n), Kind: frame.StringData}},
			})
			for _, node := range []string{"a", "b"} {
				w.runs[node].Write(lobby, hour, []channel.Stored{{At: w.at(n), Data: data}}, nil)
			}
		}
		time.Sleep(reclaimEvery / 2)
		test(w)
	})
}

// payload is incompressible, so a search of the files finds it.
func payload(n int) []byte {
	b := make([]byte, 4000)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(b)
	return b
}

func numbers(first, last, step int) string {
	var list []string
	for n := first; n <= last; n += step {
		list = append(list, fmt.Sprint(n))
	}
	return strings.Join(list, " ")
}

// place names the in-sync replicas, the owner first.
func (w *world) place(nodes ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.owner, w.inSync = nodes[0], nodes
}

// filesWith returns the offset of the text of a message in each file of a node that contains it.
func (w *world) filesWith(node string, n int) map[string]int {
	found := map[string]int{}
	_ = filepath.WalkDir(w.dirs[node], func(path string, _ os.DirEntry, _ error) error {
		b, _ := os.ReadFile(path) // a directory, or a file that has just been removed, contains nothing
		if i := bytes.Index(b, payload(n)[2000:2016]); i >= 0 {
			found[path] = i
		}
		return nil
	})
	return found
}

// corrupt moves a node's messages into a table, and flips a bit of one of them there.
func (w *world) corrupt(node string, n int) {
	w.Helper()
	if err := w.runs[node].store.Load().Purge(w.Context()); err != nil {
		w.Fatal(err)
	}
	for path, offset := range w.filesWith(node, n) {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteAt([]byte{payload(n)[2000] ^ 1}, int64(offset))
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			w.Fatal(err)
		}
		return
	}
	w.Fatalf("message %d is in no file of %s", n, node)
}

// alone checks what a node returns while it can reach no other one.
func (w *world) alone(node, want string) {
	w.Helper()
	for other := range w.members {
		w.cut(other, true)
		defer w.cut(other, false)
	}
	if got := w.read(node, channel.StoredRange{}, 0); got != want {
		w.Errorf("%s has %q, want %q", node, got, want)
	}
}

func TestScrubFindsCorruptionAndAReplicaRepairsIt(t *testing.T) {
	inFakeTime(t, func(w *world) {
		w.corrupt("a", 20)
		time.Sleep(scrubMinPause)
		if s := w.runs["a"].Stats(); s.Corruptions != 1 || s.Damaged != 0 || s.Scrubbed == 0 || s.Fetched > 40*4000/2 {
			w.Errorf("stats: %+v", s)
		}
		w.alone("a", numbers(1, 40, 1))
	})
}

// The test occupies the transfer slots, so the reads show the state during a repair.
func TestReadsAreCompleteDuringARepair(t *testing.T) {
	inFakeTime(t, func(w *world) {
		w.runs["a"].slots <- struct{}{}
		w.runs["a"].slots <- struct{}{}
		w.corrupt("a", 20)
		err := w.runs["a"].Read(lobby, channel.StoredRange{}, func(channel.Stamp, []byte) bool { return true })
		retry, ok := errors.AsType[*channel.UnlocatedError](err)
		if !ok || !errors.Is(err, channel.ErrDamaged) {
			w.Fatalf("the read that finds the corruption returns %v", err)
		}
		<-retry.Known
		time.Sleep(time.Second)
		w.publish(41, 41, "a", "b")
		if got := w.read("a", channel.StoredRange{}, 0); got != numbers(1, 41, 1) || w.runs["a"].Stats().Damaged != 1 {
			w.Errorf("a returns %q with stats %+v", got, w.runs["a"].Stats())
		}
		w.runs["b"].Distrust() // b now tries to include a in its reads
		if got := w.read("b", channel.StoredRange{}, 0); got != numbers(1, 41, 1) {
			w.Errorf("b returns %q", got)
		}
		if _, err := w.runs["b"].ask(w.Context(), "a", question{place{1, 0}, forever}); !isDamaged(err) {
			w.Errorf("a describes its copy with %v", err)
		}
		for _, node := range []string{"a", "b"} {
			write, err := w.runs[node].Backup(w.Context())
			if err == nil {
				err = write(io.Discard)
			}
			if !isDamaged(err) {
				w.Errorf("backup on %s: %v", node, err)
			}
		}
		if got := w.runs["b"].archiveOf("a").Read(channelOf(lobby), archive.Range{}, nil); !isDamaged(got) {
			w.Errorf("a serves its copy with %v", got)
		}
	})
}

// After a restart of all nodes, the intact replica is catching up from the damaged owner.
func TestTruncatedWALIsRepairedAtTheStart(t *testing.T) {
	inFakeTime(t, func(w *world) {
		w.stop("a", "b")
		for path, offset := range w.filesWith("a", 30) {
			if err := os.Truncate(path, int64(offset)); err != nil {
				w.Fatal(err)
			}
		}
		w.start("b")
		w.cut("b", true)
		w.start("a")
		w.joins("b", 100, "a")
		w.alone("a", "error")
		time.Sleep(repairGrace / 2)
		w.alone("a", numbers(1, 40, 1))
		w.whole(numbers(1, 40, 1), 0, "b")
	})
}

func TestTwoDamagedCopiesRepairEachOther(t *testing.T) {
	inFakeTime(t, func(w *world) {
		w.corrupt("a", 5)
		w.corrupt("b", 35)
		for _, node := range []string{"a", "b"} {
			w.cut(node, true)
			w.read(node, channel.StoredRange{}, 0)
		}
		time.Sleep(time.Second)
		w.cut("a", false)
		w.cut("b", false)
		time.Sleep(3 * repairGrace)
		w.alone("a", numbers(1, 40, 1))
		w.alone("b", numbers(1, 40, 1))
	})
}

func TestLossWithoutAnotherCopy(t *testing.T) {
	inFakeTime(t, func(w *world) {
		a, other := w.runs["a"], frame.Position{Hash: 9, App: "demo", Name: "chat:other"}
		w.stop("b")
		w.corrupt("a", 20)
		w.read("a", channel.StoredRange{}, 0)
		time.Sleep(time.Second)
		if _, err := a.AcceptLoss(); err == nil {
			w.Error("the loss is accepted before the repair has looked for a copy")
		}
		time.Sleep(2 * repairGrace)
		all := func(channel.Stamp, []byte) bool { return true }
		if err := a.Read(lobby, channel.StoredRange{}, all); !errors.Is(err, channel.ErrDamaged) || !strings.Contains(err.Error(), "innkeeper messages accept-loss") {
			w.Errorf("read of the damaged channel: %v", err)
		}
		if err := a.Read(other, channel.StoredRange{}, all); err != nil || a.Stats().Unrepairable != 1 {
			w.Errorf("read of another channel: %v, with stats %+v", err, a.Stats())
		}
		if n, err := a.AcceptLoss(); n != 1 || err != nil {
			w.Fatalf("AcceptLoss: %d, %v", n, err)
		}
		time.Sleep(time.Second)
		w.stop("a")
		a = w.start("a")
		got := w.read("a", channel.StoredRange{}, 0)
		if !strings.HasPrefix(got, numbers(1, 12, 1)) || !strings.HasSuffix(got, numbers(28, 40, 1)) || strings.Contains(got, "20") {
			w.Errorf("a has %s, want all but one block", got)
		}
		if a.Since(1, 0) == w.at(0) {
			w.Error("a still claims to have every message")
		}
	})
}

func TestDeletedTextLeavesAllFiles(t *testing.T) {
	inFakeTime(t, func(w *world) {
		a := w.runs["a"]
		apply := func(node string) {
			rows, _ := w.log.Rows(TableDeletions)
			w.runs[node].ApplyDeletions(tables.Changes{Written: rows, Complete: true})
			time.Sleep(time.Second)
			for n := 1; n <= 40; n += 2 {
				if found := w.filesWith(node, n); len(found) > 0 {
					w.Fatalf("message %d is still in %v", n, found)
				}
			}
			if len(w.filesWith(node, 2)) == 0 {
				w.Error("the search does not find a message that was not deleted")
			}
			w.alone(node, numbers(2, 40, 2))
		}
		pending := func(want string) {
			w.Helper()
			if got := fmt.Sprint(a.Deletions(w.Context())[0].Pending); got != want {
				w.Errorf("pending: %s, want %s", got, want)
			}
		}
		w.stop("b")
		if err := a.Delete(w.Context(), "demo", "", "alice"); err != nil {
			w.Fatal(err)
		}
		pending("[{a erasing} {b down}]")
		apply("a")
		w.start("b")
		pending("[{b erasing}]")
		apply("b")
		pending("[]")
	})
}

func TestSpaceReturnsAfterExpiryOnAnIdleNode(t *testing.T) {
	inFakeTime(t, func(w *world) {
		time.Sleep(time.Until(time.UnixMilli(w.began).Add(hour.Age + hour.Age/8 + time.Minute)))
		for n := 1; n <= 40; n++ {
			if found := w.filesWith("a", n); len(found) > 0 {
				w.Fatalf("message %d is still in %v", n, found)
			}
		}
	})
}

func TestSurplusCopyIsRemovedOnlyWhenItIsSafe(t *testing.T) {
	inFakeTime(t, func(w *world) {
		stays := func(why string) {
			w.Helper()
			time.Sleep(3 * surplusEvery)
			if u, _ := w.runs["a"].store.Load().Usage(channelOf(lobby)); u.Count != 40 {
				w.Fatalf("the copy was removed although %s", why)
			}
		}
		stays("a is in sync")
		w.place("b")
		stays("only one other node has it")
		w.start("c")
		w.fill("c", 8)
		w.joins("c", 50, "b")
		w.place("b", "c")
		stays("c is still fetching")
		w.fill("c", 100)
		w.cut("b", true)
		stays("b is down")
		w.cut("b", false)
		time.Sleep(time.Minute)
		if found := w.filesWith("a", 1); len(found) > 0 || w.runs["a"].Since(1, 0) != (channel.Stamp{}) || w.runs["a"].Stats().SurplusRemoved != 1 {
			w.Errorf("a still has its copy, in %v", found)
		}
		w.alone("c", numbers(1, 40, 1))

		w.place("b", "a") // the log names a although it has not been sent a replica since
		time.Sleep(2 * surplusEvery)
		w.alone("a", numbers(1, 40, 1))
	})
}

// c is the only source that d knows, has the newest message alone, and has no room to fetch the older ones from b.
func TestFetchFollowsASourceThatCannotFinish(t *testing.T) {
	inFakeTime(t, func(w *world) {
		w.fill("c", 8)
		w.start("c")
		w.joins("c", 40, "b")
		w.publish(41, 41, "c")
		w.start("d")
		w.joins("d", 50, "c")
		time.Sleep(3 * time.Second)
		w.alone("d", numbers(1, 41, 1))
		if since := w.runs["d"].Since(1, 0); since != w.at(0) {
			w.Errorf("d is complete since %v", since)
		}
	})
}

func TestDeletedTextIsNotReadBeforeItIsErased(t *testing.T) {
	inFakeTime(t, func(w *world) {
		w.deletes("alice", 40)
		rows, _ := w.log.Rows(TableDeletions)
		w.fill("c", 8)
		w.start("c").ApplyDeletions(tables.Changes{Written: rows, Complete: true})
		w.joins("c", 50, "b") // b has not applied the deletion
		time.Sleep(time.Second)
		a, blocked := w.runs["a"], make(chan struct{})
		a.Flush(func() { <-blocked }) // holds up the erasure
		synctest.Wait()
		a.ApplyDeletions(tables.Changes{Written: rows, Complete: true})
		for _, node := range []string{"a", "c"} {
			if got := w.read(node, channel.StoredRange{}, 0); got != numbers(2, 40, 2) {
				w.Errorf("%s returns %s", node, got)
			}
		}
		close(blocked)

		w.place("b", "a")
		var file bytes.Buffer
		write, err := a.Backup(w.Context())
		if err == nil {
			err = write(&file)
		}
		if n, failed := Restore(&file, w.TempDir(), nil); err != nil || failed != nil || n.Publishes != 20 {
			w.Errorf("the backup has %d publishes: %v, %v", n.Publishes, err, failed)
		}
	})
}

func TestClaimsOfEarlierLayoutsAreRetired(t *testing.T) {
	inFakeTime(t, func(w *world) {
		a := w.runs["a"]
		w.await("mark", func(done func()) { a.SetSince(0, 3, w.at(0), nil, done) })
		w.cut("b", true)
		if time.Sleep(2 * surplusEvery); a.Since(0, 3) != w.at(0) {
			w.Error("the claim was dropped while a current partition lacks a replica")
		}
		w.cut("b", false)
		if time.Sleep(2 * surplusEvery); a.Since(0, 3) != (channel.Stamp{}) {
			w.Error("the claim is still there")
		}
	})
}
