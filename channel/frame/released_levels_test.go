package frame

import "testing"

// TestFramesOfLevels3And4 pins the frames that commits 9f16e503 and b1188d1c added.
func TestFramesOfLevels3And4(t *testing.T) {
	for n := range 256 {
		level := Level([]byte{byte(n)})
		if (level == Level3) != (n == int(frameExtended)) || (level == Level4) != (n == int(frameSkipped)) {
			t.Errorf("frame %#x has level %d; a new frame needs Level5", n, level)
		}
	}
}
