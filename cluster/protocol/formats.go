package protocol

// Format is a property of stored data, and its value is the level that introduced it. Unlike a Feature, it is never deleted, because the
// data of every release must open.
type Format int

// The formats that readers of stored data distinguish.
const (
	RecordedApps     Format = 5 // the apps of files have records with their accounts
	OrderedTakeovers Format = 7 // the objects that a file replaces are deleted before the next file is committed
)

// In reports whether data that was written at a level has the format.
func (f Format) In(level int) bool { return level >= int(f) }
