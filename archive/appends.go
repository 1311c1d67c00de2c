package archive

// Appends tells the archive about publishes that add data to an earlier one. They do not count toward Keep.Count, and consecutive ones
// are indexed; see runs.go. In the zero value, no publish is an append.
type Appends struct {
	// Is reports whether a publish is an append.
	Is func(data []byte) bool
	// Merge takes consecutive publishes. For each publish that they change, it returns one entry with the same effect and the serial of
	// the last change. It returns nil if that is impossible, which includes that one of them is not an append.
	Merge func(list [][]byte) []Entry
	// Indexed reports whether the counts and the index may be written, which versions before 0.7 would mishandle.
	Indexed func() bool
}

func (a *Appends) is(data []byte) bool { return a.Is != nil && a.Is(data) }

func (a *Appends) indexed() bool { return a.Indexed != nil && a.Indexed() }
