package frame

import "innkeeper/cluster/protocol"

// The feature levels of package protocol.
const (
	levelReleased = protocol.Level1
	levelNext     = protocol.Level2
	Level3        = protocol.Level3
	Level4        = protocol.Level4
	Level5        = protocol.Level5
	Level6        = protocol.Level6
	Level7        = protocol.Level7
	Level8        = protocol.Level8
	Level9        = protocol.Level9
	Level10       = protocol.Level10
)

// newerFrames has the level that brought each type of frame which came later. A frame goes only to nodes that understand its
// level: whoever sends a new one needs an old way for the others.
var newerFrames = map[byte]int{
	frameCopyResume: levelNext, // in place of it, a replica is sent everything anew
	frameCopyStands: levelNext,
	frameCopyCut:    levelNext,
	frameTraced:     levelNext, // in place of it, the frame without its traces
	frameExtended:   Level3,    // in place of it, see Downgrade
	frameSkipped:    Level4,    // in place of it, the deliveries

	// In place of these, see Downgrade.
	framePresenceCount:   Level5,
	framePresenceCounts:  Level5,
	frameSnapshotPassive: Level5,
	frameRegisterPassive: Level5,
	frameDepartures:      Level6,
	frameCounted:         Level8,
	frameEndings:         Level9,
}

// Level is what a node has to understand to read a frame.
func Level(frame []byte) int {
	if len(frame) > 0 && newerFrames[frame[0]] != 0 {
		return newerFrames[frame[0]]
	}
	return levelReleased
}
