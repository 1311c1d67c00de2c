package replication

import "testing"

func TestWindowLimitsBytesAndFrames(t *testing.T) {
	for name, c := range map[string]struct{ size, fit int }{
		"small channels":      {200, windowFrames},
		"full frames":         {BatchBytes, 4},
		"an oversized frame":  {2 * windowBytes, 1},
		"frames without data": {0, windowFrames},
	} {
		t.Run(name, func(t *testing.T) {
			var w window
			fill := func() (frames int) {
				for ; w.open(false); frames++ {
					w.add(c.size)
				}
				return frames
			}
			w.confirm() // a confirmation without a frame must not enlarge the window
			if got := fill(); got != c.fit {
				t.Fatalf("%d frames fit into an empty window, want %d", got, c.fit)
			}
			w.confirm()
			if got := fill(); got != 1 {
				t.Fatalf("%d frames fit after one confirmation, want 1", got)
			}
		})
	}
}

func TestCongestedWindowHasOneFullFrame(t *testing.T) {
	var w window
	if !w.open(true) {
		t.Fatal("an empty window is closed, so the transfer would never continue")
	}
	if w.add(BatchBytes); w.open(true) || !w.open(false) {
		t.Errorf("after one frame: open on a congested link %v, on an idle one %v", w.open(true), w.open(false))
	}
}
