package applied

import (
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

// receipt records when a node got a file that was not applied.
type receipt struct {
	digest  string
	version uint64 // of the apps that were in effect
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

// deployed is the rule for files: the file that all running nodes have takes effect, unless one of them has had it since before a
// change that still stands. What the file contains does not matter. Nodes whose files have no apps abstain while they are a minority.
func (s State) deployed(digest string, running []string) bool {
	if !s.candidate(digest) {
		return false
	}
	dissents := func(node string) bool { return s.Files[node] != digest && s.Files[node] != noApps }
	received := s.receivedAt(digest, running)
	if slices.ContainsFunc(running, dissents) || len(received) <= len(running)/2 {
		return false
	}
	earliest := slices.Min(received)
	for _, r := range slices.Backward(s.history) {
		precedesFile := r.Version != 0 && r.Version <= earliest
		if precedesFile || r.Digest == digest {
			return true
		}
		if s.stands(r) || s.movedOn(r, digest) {
			return false
		}
	}
	return false // the file is older than the history
}

// stands reports whether a change must outlast the files that predate it. One that came from a file is withdrawn when no node has
// that file any more. Nodes that are down or removed count, because their failure must not bring back a key.
func (s State) stands(r revision) bool {
	return !r.FromFile || slices.Contains(slices.Collect(maps.Values(s.Files)), r.Digest)
}

// movedOn reports whether a node has changed to a third file since a change. Such a node has not gone back to the file with the digest,
// so it has not withdrawn the change, even if its new file was refused.
func (s State) movedOn(change revision, digest string) bool {
	for node, r := range s.receipts {
		hasThirdFile := r.digest == s.Files[node] && r.digest != digest
		if hasThirdFile && r.version >= change.Version {
			return true
		}
	}
	return false
}

// receivedAt returns, for each of the nodes that has a file, the version of the apps that were in effect when it got the file. That is
// 0 for a node without a receipt, which has had the file since the file was last in effect, or longer.
func (s State) receivedAt(digest string, nodes []string) (versions []uint64) {
	for _, node := range nodes {
		if s.Files[node] != digest {
			continue
		}
		r := s.receipts[node]
		if r.digest != digest {
			r = receipt{}
		}
		versions = append(versions, r.version)
	}
	return versions
}

// receiving returns the state after a node has recorded its change to a file.
func (s State) receiving(node, digest string) State {
	s.Files, s.receipts = maps.Clone(s.Files), maps.Clone(s.receipts)
	s.Files[node], s.receipts[node] = digest, receipt{digest, s.version}
	return s
}

// firstReceipt dates the file of a new node. If running nodes have the same file, it is as old as theirs. Otherwise, replacing the
// nodes one by one would turn an unchanged file into a new deployment, and undo "config apply".
func (s State) firstReceipt(node, digest string, running []string) receipt {
	others := slices.DeleteFunc(slices.Clone(running), func(n string) bool { return n == node })
	return receipt{digest, slices.Min(append(s.receivedAt(digest, others), s.version))}
}

// candidate reports whether a file is not in effect, and could be deployed once the nodes with other files stop. That needs some node
// to have changed its file since the apps were applied, so that the expiry of a dead node's row alone withdraws nothing.
func (s State) candidate(digest string) bool {
	current := func(r receipt) bool { return r.version == s.version }
	return s.ignores(digest) && slices.ContainsFunc(slices.Collect(maps.Values(s.receipts)), current)
}

// ignores reports whether a file has apps, but other apps were applied.
func (s State) ignores(digest string) bool {
	return s.Apps != nil && digest != "" && digest != s.Apps.Digest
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
