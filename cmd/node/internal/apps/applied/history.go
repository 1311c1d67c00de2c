package applied

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"slices"
)

// The history is a single row, so it is bounded. The oldest revisions are dropped first.
const (
	revisionsMax       = 64
	changesPerRevision = 1000
	changesMax         = 4000
)

// entry is the hash of one element of an app's configuration: a key, a namespace, a rule, an issuer or a setting. Editing an
// element removes one entry and adds another.
type entry uint64

// entries is a configuration as a set.
type entries map[entry]bool

// entriesOf splits a JSON list of apps into entries. It returns nil if the text is no such list.
func entriesOf(apps json.RawMessage) entries {
	var list []map[string]any
	if json.Unmarshal(apps, &list) != nil {
		return nil
	}
	set := entries{}
	for _, app := range list {
		for field, value := range app {
			elements, isList := value.([]any)
			if !isList {
				elements = []any{value}
			}
			for _, element := range elements {
				text, _ := json.Marshal([]any{app["id"], field, element}) // decoded JSON always encodes
				hash := sha256.Sum256(text)
				set[entry(binary.BigEndian.Uint64(hash[:]))] = true
			}
		}
	}
	return set
}

// without returns the entries that other lacks.
func (s entries) without(other entries) (list []entry) {
	for e := range s {
		if !other[e] {
			list = append(list, e)
		}
	}
	return list
}

// difference returns the entries that only one of the sets has, sorted.
func (s entries) difference(other entries) []entry {
	list := append(s.without(other), other.without(s)...)
	slices.Sort(list)
	return list
}

// revision is a configuration that was in effect.
type revision struct {
	Digest  string  `json:"digest"`
	Changes []entry `json:"changes,omitempty"` // added or removed by this revision
	Unknown bool    `json:"unknown,omitempty"` // the changes were not recorded, so anything may have changed

	// Stored revisions of 0.8 and earlier lack these fields. A revision without them counts as a recent "config apply", which no older file undoes.
	Version  uint64 `json:"version,omitempty"`   // of the row of the apps
	FromFile bool   `json:"from_file,omitempty"` // of a single node

	unrecorded bool // missing from the stored history: an older version applied it without checking for staleness
}

// newRevision describes the change from one configuration to the next. before is nil if it is unknown.
func newRevision(digest string, before, after entries) revision {
	changes := before.difference(after)
	if before == nil || after == nil || len(changes) > changesPerRevision {
		return revision{Digest: digest, Unknown: true}
	}
	return revision{Digest: digest, Changes: changes}
}

// history lists revisions, oldest first.
type history []revision

// decodeHistory returns a stored history that ends with the apps in effect, whose row has the given version.
func decodeHistory(value []byte, apps *Apps, version uint64) (h history) {
	err := json.Unmarshal(value, &h)
	if err != nil {
		h = nil // without a history, every file that is not based on the apps in effect counts as outdated
	}
	if len(h) == 0 || h[len(h)-1].Digest != apps.Digest {
		h = append(h, revision{Digest: apps.Digest, Unknown: true, unrecorded: true})
	}
	last := &h[len(h)-1]
	last.Version, last.FromFile = version, apps.FromFile() && !apps.fromAllNodes()
	return h
}

// with returns a copy of the history that ends with r.
func (h history) with(r revision) history {
	h = append(slices.Clone(h), r)
	first, changes := len(h), 0
	for first > 0 && len(h)-first < revisionsMax && changes+len(h[first-1].Changes) <= changesMax {
		first--
		changes += len(h[first].Changes)
	}
	return h[first:]
}

// has reports whether a configuration was in effect.
func (h history) has(digest string) bool {
	return slices.ContainsFunc(h, func(r revision) bool { return r.Digest == digest })
}

// completedHistory returns the history with the changes of its latest revision, or nil unless those were unknown and a file supplies them.
func (s State) completedHistory(file File) history {
	last := len(s.history) - 1
	if last < 1 || s.history[last-1].Digest != file.Digest {
		return nil
	}
	if latest := s.history[last]; !latest.Unknown || latest.unrecorded {
		return nil
	}
	completed := newRevision(s.Apps.Digest, file.entries(), entriesOf(s.Apps.Apps))
	if completed.Unknown {
		return nil
	}
	return s.history[:last].with(completed)
}

// after returns the revisions that followed the last one with a digest, or all of them if there is none.
func (h history) after(digest string) history {
	for i, r := range slices.Backward(h) {
		if r.Digest == digest {
			return h[i+1:]
		}
	}
	return h
}

// changed reports whether a revision is known to have added or removed one of the entries.
func (h history) changed(list []entry) bool {
	for _, r := range h {
		for _, e := range list {
			if _, found := slices.BinarySearch(r.Changes, e); found {
				return true
			}
		}
	}
	return false
}

// complete reports whether the changes of all revisions are known.
func (h history) complete() bool {
	return !slices.ContainsFunc(h, func(r revision) bool { return r.Unknown })
}
