package applied

import "fmt"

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

// rejection is the value of the row in which a node records that its file was outdated. It refers to the apps in effect, so it
// no longer counts when they change.
func (s State) rejection(digest string) string { return fmt.Sprint(digest, " ", s.version) }

// deployed reports whether all nodes changed to a file after the apps in effect were applied. Such a file is the newer
// configuration whatever it contains, as after a rollback by rolling restart. node has just changed to it. Nodes whose files have no
// apps do not count, as long as they are a minority.
func (s State) deployed(node, digest string, nodes []string) bool {
	have := 0
	for _, n := range nodes {
		switch {
		case n == node, s.Files[n] == digest && s.rejected[n] == s.rejection(digest):
			have++
		case s.Files[n] != noApps:
			return false
		}
	}
	return have > len(nodes)/2
}

// repairs reports whether a file is newer than the apps in effect: it was in effect until another node's file replaced it with an
// earlier revision, or until a node of an older version brought back removed entries.
func (s State) repairs(digest string, file entries) bool {
	last := len(s.history) - 1
	if last < 1 || s.history[last-1].Digest != digest || !s.Apps.FromFile() {
		return false
	}
	if s.history.index(s.Apps.Digest) < s.history.index(digest) {
		return true
	}
	return s.history[last].unrecorded && s.history.changed(entriesOf(s.Apps.Apps).without(file))
}
