package frame

import "testing"

// TestLevel3Frames pins the only frame that commit 9f16e503 added.
func TestLevel3Frames(t *testing.T) {
	for n := range 256 {
		if level := Level([]byte{byte(n)}); (level == Level3) != (n == int(frameExtended)) {
			t.Errorf("frame %#x has level %d; a new frame needs Level4", n, level)
		}
	}
}
