package workers

import "testing"

func TestFloors(t *testing.T) {
	w := newWorld(t)
	expect := func(why, name string, want int64) {
		t.Helper()
		if got := reload(t, w.State).Jobs("app", name)[0].Start.FloorMs; got != want {
			t.Errorf("%s: the floor is %d, want %d", why, got, want)
		}
	}
	w.occupy("feed:old")
	expect("below level 7", "feed:old", 0)

	w.level5, w.level7, w.nowMs = true, true, w.nowMs+1000
	began := w.nowMs
	w.must(Command{Op: OpJoin, Worker: "new", Capacity: 9, Receipts: true, FinalRun: true})
	w.nowMs += 1000
	w.occupy("feed:soon")
	expect("at the first command of level 7", "feed:old", began)
	expect("soon after that", "feed:soon", began)

	w.nowMs += 300_000
	w.occupy("feed:late")
	expect("much later", "feed:late", w.nowMs-60_000)
	w.lose("new")
	w.vacate("feed:old")
	w.occupy("feed:old")
	expect("with unsaved work", "feed:old", began)

	w.join("sdk", 9)
	w.lose("sdk")
	w.occupy("feed:next")
	expect("after a job without receipts", "feed:old", w.nowMs)
	expect("after such a job on any channel", "feed:next", w.nowMs)

	w.Reincarnate(w.nowMs + 5000)
	expect("after a restore", "feed:old", w.nowMs+5000)
}
