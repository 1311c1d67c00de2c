package fsm

import "slices"

// AllApps selects the events of every app. A cursor whose name has no app reads them.
const AllApps = ""

// eventIndex finds the events of one app in the shared log. It is derived from the log, and is rebuilt when a snapshot is loaded.
type eventIndex struct {
	apps    map[string]*appIndex
	touched []*appIndex // apps with new events since the last takeTouched
	// loadedAfter is the last seq that was missing from the shared log when the snapshot was loaded.
	loadedAfter uint64
}

type appIndex struct {
	app     string
	seqs    []uint64 // ascending; readers share the array, so it is only appended to
	trimmed uint64   // the app's last event that this process has seen leave the shared log
	touched bool
}

func (x *eventIndex) add(app []byte, seq uint64) {
	a := x.apps[string(app)]
	if a == nil {
		if x.apps == nil {
			x.apps = map[string]*appIndex{}
		}
		a = &appIndex{app: string(app)}
		x.apps[a.app] = a
	}
	a.seqs = append(a.seqs, seq)
	if !a.touched {
		a.touched, x.touched = true, append(x.touched, a)
	}
}

// trim removes the events up to seq.
func (x *eventIndex) trim(seq uint64) {
	for _, a := range x.apps {
		if rest := seqsAfter(a.seqs, seq); len(rest) < len(a.seqs) {
			a.trimmed, a.seqs = a.seqs[len(a.seqs)-len(rest)-1], append([]uint64(nil), rest...)
		}
	}
}

// takeTouched returns the apps that have had events since the previous call.
func (x *eventIndex) takeTouched() (apps []string) {
	for _, a := range x.touched {
		a.touched, apps = false, append(apps, a.app)
	}
	x.touched = x.touched[:0]
	return apps
}

// seqs returns the seqs of an app's events in the shared log.
func (x *eventIndex) seqs(app string) []uint64 {
	if a := x.apps[app]; a != nil {
		return a.seqs
	}
	return nil
}

// trimmed returns an upper bound of the seqs of an app's events that have left the shared log. It depends on when this node loaded its
// snapshot, so it may answer readers but must not influence the replicated state.
func (x *eventIndex) trimmed(app string) uint64 {
	if a := x.apps[app]; a != nil {
		return max(a.trimmed, x.loadedAfter)
	}
	return x.loadedAfter
}

func seqsAfter(seqs []uint64, after uint64) []uint64 {
	i, found := slices.BinarySearch(seqs, after)
	if found {
		i++
	}
	return seqs[i:]
}
