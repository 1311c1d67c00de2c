package applied

// This file decides what one node may change before the others have its file. That only affects when a file takes effect: once the
// running nodes agree, State.deployed decides.

// outdated reports whether applying a node's changed file would undo a newer change. It is a three-way comparison of the file, the
// apps in effect, and the node's previous file as their common base.
//
// A file that was found at startup may come from a restored disk or an interrupted deployment, so it is also outdated if it goes
// back to an earlier revision or brings back a removed entry. On a reload, the same file is a deliberate rollback.
func (s State) outdated(node, digest string, file entries, atStartup bool) bool {
	base := s.Files[node]
	if s.Apps == nil || base == restored {
		return false
	}
	current := entriesOf(s.Apps.Apps)
	if missed := s.history.after(base); !missed.complete() || missed.changed(file.difference(current)) {
		return true
	}
	return atStartup && (s.history.index(digest) >= 0 || s.history.changed(file.without(current)))
}

// repairs reports whether a file is newer than the apps in effect: it was in effect until another node's file replaced it with an
// earlier revision, or until a node of an older version brought back removed entries. A rollback on all running nodes is final, so a
// node that missed it cannot undo it.
func (s State) repairs(digest string, file entries) bool {
	last := len(s.history) - 1
	if last < 1 || s.history[last-1].Digest != digest || !s.Apps.FromFile() || s.Apps.fromAllNodes() {
		return false
	}
	if s.history.index(s.Apps.Digest) < s.history.index(digest) {
		return true
	}
	return s.history[last].unrecorded && s.history.changed(entriesOf(s.Apps.Apps).without(file))
}
