package archive

// Appends tells the archive about publishes that add data to an earlier one. They do not count toward Keep.Count, and consecutive ones
// are indexed; see runs.go. In the zero value, no publish is an append.
type Appends struct {
	// Added returns how many bytes a publish adds to an earlier one, or 0 if it is not an append.
	Added func(data []byte) int
	// Merge takes consecutive publishes. For each publish that they change, it returns one entry with the same effect and the serial of
	// the last change. It returns nil if that is impossible, which includes that one of them is not an append.
	Merge func(list [][]byte) []Entry
}

func (a *Appends) added(data []byte) int {
	if a.Added == nil {
		return 0
	}
	return a.Added(data)
}

func (a *Appends) is(data []byte) bool { return a.added(data) > 0 }
