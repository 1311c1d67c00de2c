package applied

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// settleTime is how long the running nodes must have the same file while a member is down, so that one which is merely slow to start
// is not outvoted.
const settleTime = 5 * time.Second

// receipt records when a node got its file.
type receipt struct {
	digest  string // restored if the file returned together with an old data directory
	version uint64 // of the apps that were in effect; 0 if the node did not bring the file, but joined with one that the cluster already had
}

func (r receipt) String() string { return fmt.Sprint(r.digest, " ", r.version) }

// parseReceipt returns the zero receipt, which matches no file, for invalid text.
func parseReceipt(text string) receipt {
	space := strings.LastIndexByte(text, ' ')
	version, err := strconv.ParseUint(text[space+1:], 10, 64)
	if space < 0 || err != nil {
		return receipt{}
	}
	return receipt{text[:space], version}
}

// deployed reports whether a file takes effect because all running nodes have it. They must all have received it since the last change,
// or that change must be withdrawn. Nodes whose files have no apps abstain while they are a minority.
func (s State) deployed(file File, at situation) bool {
	voters := slices.DeleteFunc(slices.Clone(at.running), func(node string) bool { return s.Files[node] == noApps })
	dissents := func(node string) bool { return s.Files[node] != file.Digest }
	unanimous := len(voters) > len(at.running)/2 && !slices.ContainsFunc(voters, dissents)
	if !s.ignores(file.Digest) || !unanimous {
		return false
	}
	received := s.countReceived(file.Digest, voters)
	leftAlone := len(voters) == 1 && !at.alone // otherwise, stopping the other nodes would bring back a file that was rightly ignored
	if leftAlone && s.bringsBack(file) {
		return false
	}
	return received == len(voters) || received > 0 && s.withdrawn(file.Digest)
}

// countReceived counts the nodes that got a file after the last change.
func (s State) countReceived(digest string, nodes []string) (count int) {
	for _, node := range nodes {
		if s.Files[node] == digest && s.receipts[node] == (receipt{digest, s.version}) {
			count++
		}
	}
	return count
}

// hadBefore reports whether one of the nodes has had a file since before the last change.
func (s State) hadBefore(digest string, nodes []string) bool {
	return slices.ContainsFunc(nodes, func(node string) bool {
		return s.Files[node] == digest && s.receipts[node] != receipt{digest, s.version}
	})
}

// withdrawn reports whether only single nodes' files have replaced a file, and every node that changed its file since has gone back.
// Nodes that are down or removed count, because their failure must not bring back a key. A node that merely joined with one of the later
// files does not, because a rollback removes the nodes that its release added.
func (s State) withdrawn(digest string) bool {
	changes := s.history.after(digest)
	final := func(r revision) bool { return !r.FromFile }
	if !s.history.has(digest) || slices.ContainsFunc(changes, final) {
		return false
	}
	for node, file := range s.Files {
		r := s.receipts[node]
		keepsChange := changes.has(file) && r.digest != file // founders have no receipts, and neither do files that version 0.9 has accepted
		movedOn := r.version >= changes[0].Version && r.digest != digest && r.digest != noApps
		if keepsChange || movedOn {
			return false
		}
	}
	return true
}

// receiptOf returns the receipt that this node records for its file, or the zero receipt if it needs none.
func (s State) receiptOf(file File, at situation) receipt {
	digest := cmp.Or(file.Digest, noApps)
	switch {
	case s.Apps == nil:
		return receipt{}
	case s.oldDisk(file, at):
		return receipt{restored, s.version}
	case !s.newNode && s.Files[at.node] == digest:
		return s.receipts[at.node]
	case s.newNode && (!s.ignores(digest) || s.hadBefore(digest, without(at.running, at.node))):
		return receipt{digest, 0} // otherwise, replacing the nodes one by one would turn an unchanged file into a deployment
	case s.ignores(digest) && s.recognized == recognition{at.node, digest}:
		return receipt{digest, 0}
	}
	return receipt{digest, s.version}
}

func without(nodes []string, node string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(other string) bool { return other == node })
}

// receiving returns the state after some nodes have recorded a change to a file.
func (s State) receiving(digest string, nodes ...string) State {
	s.Files, s.receipts = maps.Clone(s.Files), maps.Clone(s.receipts)
	for _, node := range nodes {
		s.Files[node], s.receipts[node] = digest, receipt{digest, s.version}
	}
	return s
}

// ignores reports whether a file has apps, but other apps were applied.
func (s State) ignores(digest string) bool {
	return s.Apps != nil && digest != "" && digest != noApps && digest != s.Apps.Digest
}

// Waiting lists the running nodes whose files were refused for now, but take effect when the other running nodes get them too.
func (s State) Waiting(running []string) (nodes []string) {
	for _, node := range s.Differ(running) {
		digest := s.Files[node]
		lacking := slices.DeleteFunc(slices.Clone(running), func(other string) bool { return s.Files[other] == digest || !s.HadApps(other) })
		begun := s.countReceived(digest, running) > 0
		if begun && s.receiving(digest, lacking...).deployed(File{Digest: digest}, situation{running: running, alone: true}) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// Ignored reports whether the members have apps in their files, but none has those in effect.
func (s State) Ignored(members []string) bool {
	differ := s.Differ(members)
	agrees := func(node string) bool { return s.HadApps(node) && !slices.Contains(differ, node) }
	return s.Apps != nil && len(differ) > 0 && !slices.ContainsFunc(members, agrees)
}

// agreement measures how long a file has been deployed without taking effect.
type agreement struct {
	on    receipt // zero while no file is deployed
	since time.Time
}

// observe returns how long the same file has been deployed over the same apps.
func (a *agreement) observe(on receipt) time.Duration {
	if on != a.on {
		*a = agreement{on, time.Now()}
	}
	return time.Since(a.since)
}
