package applied

import (
	"maps"
	"slices"
)

// released is the rule of version 0.9, as the baseline of TestAllHistories. It omits files without apps, which the model does not have.
type released struct{}

var releasedRule rule = released{}

func (released) withdrawable(apps *Apps) bool { return apps.FromFile() }

func (released) challenged(State, File, situation) bool { return false }

func (r released) judge(s State, file File, at situation) verdict {
	changed := s.decide(at.node, file.Digest, at.running)
	switch {
	case changed && !r.outdated(s, file, at):
		return accepted
	case changed && r.deployed(s.receiving(file.Digest, at.node), file, situation{running: at.members}):
		return accepted
	case changed:
		return rejected
	case !at.atStartup && r.repairs(s, file.Digest):
		return reinstating
	}
	return unchanged
}

func (released) outdated(s State, file File, at situation) bool {
	if s.Apps == nil {
		return false
	}
	return s.undoes(file, s.history.after(s.Files[at.node])) || at.atStartup && s.bringsBack(file)
}

func (released) repairs(s State, digest string) bool {
	last := len(s.history) - 1
	if last < 1 || s.history[last-1].Digest != digest || !s.Apps.FromFile() || s.Apps.fromAllNodes() {
		return false
	}
	index := func(digest string) int {
		return slices.IndexFunc(s.history, func(r revision) bool { return r.Digest == digest })
	}
	return index(s.Apps.Digest) < index(digest)
}

func (r released) receiptOf(s State, file File, at situation, v verdict) receipt {
	switch {
	case v == rejected:
		return receipt{file.Digest, s.version}
	case s.newNode && s.ignores(file.Digest):
		return receipt{file.Digest, r.earliest(s, file.Digest, without(at.running, at.node))}
	}
	return receipt{}
}

// earliest returns the version at which the first of some nodes got a file.
func (released) earliest(s State, digest string, nodes []string) uint64 {
	version := s.version
	for _, node := range nodes {
		switch r := s.receipts[node]; {
		case s.Files[node] != digest:
		case r.digest == digest:
			version = min(version, r.version)
		default:
			version = 0
		}
	}
	return version
}

func (r released) deployed(s State, file File, at situation) bool {
	digest := file.Digest
	candidate := slices.ContainsFunc(slices.Collect(maps.Values(s.receipts)), func(r receipt) bool { return r.version == s.version })
	dissents := func(node string) bool { return s.Files[node] != digest }
	if !s.ignores(digest) || !candidate || slices.ContainsFunc(at.running, dissents) {
		return false
	}
	earliest := r.earliest(s, digest, at.running)
	for _, change := range slices.Backward(s.history) {
		precedesFile := change.Version != 0 && change.Version <= earliest
		if precedesFile || change.Digest == digest {
			return true
		}
		if r.stands(s, change, digest) {
			return false
		}
	}
	return false
}

func (released) stands(s State, change revision, digest string) bool {
	for node, r := range s.receipts {
		hasThirdFile := r.digest == s.Files[node] && r.digest != digest
		if hasThirdFile && r.version >= change.Version {
			return true
		}
	}
	return !change.FromFile || slices.Contains(slices.Collect(maps.Values(s.Files)), change.Digest)
}
