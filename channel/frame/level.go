package frame

// See raftstore.Level. levelReleased is what nodes understand up to commit 579bc3d.
const (
	levelReleased = 1
	levelNext     = 2 // commit 5716b61
	// Level3 is raftstore.Level3.
	Level3 = 3
)

// newerFrames has the level that brought each type of frame which came later. A frame goes only to nodes that understand its
// level: whoever sends a new one needs an old way for the others.
var newerFrames = map[byte]int{
	frameCopyResume: levelNext, // in place of it, a replica is sent everything anew
	frameCopyStands: levelNext,
	frameCopyCut:    levelNext,
	frameTraced:     levelNext, // in place of it, the frame without its traces
	frameExtended:   Level3,    // in place of it, see Downgrade
}

// Level is what a node has to understand to read a frame.
func Level(frame []byte) int {
	if len(frame) > 0 && newerFrames[frame[0]] != 0 {
		return newerFrames[frame[0]]
	}
	return levelReleased
}
