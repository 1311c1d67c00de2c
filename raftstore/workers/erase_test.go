package workers

import (
	"bytes"
	"slices"
	"testing"
)

func TestErasure(t *testing.T) {
	for _, channels := range [][]string{nil, {"feed:failed", "feed:running"}} {
		w := newWorld(t)
		w.level5, w.level7 = true, true
		w.join("w", 9)
		w.occupy("feed:failed", "feed:running", "feed:other")
		fail := func(name, text string) {
			w.update("w", false, Release{Token: w.Jobs("app", name)[0].Token, Outcome: OutcomeFailed, Error: text})
		}
		has := func(s Snapshot, text string) bool {
			return bytes.Contains(bytes.Join(slices.Collect(s.Parts()), nil), []byte(text))
		}
		fail("feed:failed", "secret")
		fail("feed:other", "unrelated")
		before, awaited := w.Snapshot(), w.AwaitsErasure("app", 3)
		erase := Command{Op: OpErase, Erasure: Erasure{Version: 3, Channels: channels, UntilMs: w.nowMs}}
		w.must(erase)
		w.State = reload(t, w.State)
		if !awaited || w.AwaitsErasure("app", 3) || has(before, erasedError) {
			t.Errorf("%q: the progress is wrong, or an earlier snapshot has changed", channels)
		}
		w.nowMs += 2000
		w.must(Command{Op: OpRetry})
		fail("feed:running", "secret")
		fail("feed:failed", "later")
		w.must(erase)
		if s := w.Snapshot(); has(s, "secret") || !has(s, "later") || has(s, "unrelated") != (channels != nil) {
			t.Errorf("%q: the state is %s", channels, slices.Collect(s.Parts()))
		}
	}
}
