// Package protocol declares the feature levels, the features that depend on them, and the kinds of frames that nodes exchange. It
// imports only the standard library, so that every package can use it.
//
// Each release that changes what nodes exchange or store has a feature level one above that of the previous release. A node sends a
// frame only to peers whose level includes it. See raftstore.Level for how the cluster agrees on the level in effect.
package protocol

import "strconv"

// The feature levels. They are untyped, because links, frames and the partition log each have their own type for a level.
const (
	// Level1 is version 0.1. Its nodes announce no level.
	Level1 = 1
	// Level2 is version 0.2.
	Level2 = 2
	// Level3 is version 0.3.
	Level3 = 3
	// Level4 is version 0.4.
	Level4 = 4
	// Level5 is version 0.5.
	Level5 = 5
	// Level6 is version 0.6.
	Level6 = 6
	// Level7 is version 0.7.
	Level7 = 7
	// Level8 is version 0.8.
	Level8 = 8
	// Level9 is version 0.9.
	Level9 = 9
	// Level10 is version 0.10.
	Level10 = 10
	// Level11 is version 0.11.
	Level11 = 11
	// LevelNewest is the level of this version. It changes with each release, so a feature names a numbered level.
	LevelNewest = Level11
	// LevelOldest is the level of the previous release, which is the oldest one that can be in a cluster with this version.
	LevelOldest = Level10
)

// Series returns the version that introduced a level, without its patch number, such as 0.10.
func Series(level int) string { return "0." + strconv.Itoa(level) }
