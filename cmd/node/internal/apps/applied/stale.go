package applied

// This file decides what one node may change before the others have its file. That only affects when a file takes effect: once the
// running nodes agree, State.deployed decides.

// situation is what a node knows beside the log.
type situation struct {
	node             string
	running, members []string // the members include dead ones
	founder          bool     // see Config.Founder
	atStartup        bool     // the node has had its file since it started
	onDisk           string   // the digest of the file that the node's data directory was last used with, or ""
	alone            bool     // it is the only member, or no other has run since it got its file
}

// verdict is what becomes of a node's file when the node reads it.
type verdict int

const (
	unchanged   verdict = iota // nothing is applied
	rejected                   // the file has changed, but would undo a newer change
	accepted                   // it takes effect as this node's change
	completes                  // it takes effect because this node is the last member to get it
	reinstating                // it takes effect again after an unrecorded revision has overridden it
)

// judge decides about a file that a node has just read.
func (s State) judge(file File, at situation) verdict {
	switch {
	case !at.atStartup && s.overridden(file, at.node):
		return reinstating
	case !s.decide(at.node, file.Digest, at.running):
		return unchanged
	case s.oldDisk(file, at):
		return rejected
	case !s.outdated(file, at):
		return accepted
	}
	everyone := situation{running: at.members, alone: true}
	if s.receiving(file.Digest, at.node).deployed(file, everyone) {
		return completes
	}
	return rejected
}

// oldDisk reports whether a node's file has changed only because it has gone back in time together with the data directory.
func (s State) oldDisk(file File, at situation) bool {
	changed := s.Apps != nil && s.Files[at.node] != restored && s.Changed(at.node, file.Digest)
	return changed && at.atStartup && file.Digest == at.onDisk
}

// outdated reports whether applying a node's changed file would undo a newer change. It is a three-way comparison of the file, the
// apps in effect, and the node's previous file as their common base.
//
// A file that was found at startup may come from a restored disk or an interrupted deployment, so it must not bring anything back
// either. On a reload of an up-to-date node, the same file is a deliberate rollback.
func (s State) outdated(file File, at situation) bool {
	base := s.Files[at.node]
	if s.Apps == nil || base == restored {
		return false
	}
	missed := s.history.after(base)
	if len(missed) > 0 && (s.history.has(file.Digest) || s.undoes(file, missed)) {
		return true
	}
	return at.atStartup && s.bringsBack(file)
}

// undoes reports whether a file may differ from the apps in effect in an entry that one of some revisions has changed.
func (s State) undoes(file File, revisions history) bool {
	return !revisions.complete() || revisions.changed(file.entries().difference(entriesOf(s.Apps.Apps)))
}

// bringsBack reports whether a file was in effect before, or has an entry that was removed.
func (s State) bringsBack(file File) bool {
	return s.history.has(file.Digest) || s.history.changed(file.entries().without(entriesOf(s.Apps.Apps)))
}

// overridden reports whether a node's unchanged file was in effect until a node of a version without a history brought back removed entries.
func (s State) overridden(file File, node string) bool {
	last := len(s.history) - 1
	replaced := last > 0 && s.history[last-1].Digest == file.Digest && s.Files[node] == file.Digest
	if !replaced || !s.history[last].unrecorded || !s.history[last].FromFile {
		return false
	}
	return s.history.changed(entriesOf(s.Apps.Apps).without(file.entries()))
}
