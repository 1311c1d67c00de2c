// Package protocol declares the feature levels, the features that depend on them, and the kinds of frames that nodes exchange. It
// imports only the standard library, so that every package can use it.
//
// Each release that changes what nodes exchange or store has a feature level one above that of the previous release. A node sends a
// frame only to peers whose level includes it. See raftstore.Level for how the cluster agrees on the level in effect.
package protocol

// The feature levels. They are untyped, because links, frames and the partition log each have their own type for a level.
const (
	// Level1 is the first release, commit 579bc3d. Its nodes announce no level.
	Level1 = 1
	// Level2 is the second release, commit 5716b61.
	Level2 = 2
	// Level3 is the third release, commit 9f16e503.
	Level3 = 3
	// Level4 is the fourth release, commit b1188d1c.
	Level4 = 4
	// Level5 is the fifth release, commit afab5115.
	Level5 = 5
	// Level6 is the sixth release, commit bdec04a7.
	Level6 = 6
	// Level7 is the seventh release, commit 891050c4.
	Level7 = 7
	// Level8 is everything added since the seventh release.
	Level8 = 8
	// LevelNewest is the level of this version. It changes with each release, so a feature names a numbered level.
	LevelNewest = Level8
)
