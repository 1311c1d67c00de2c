package applied

import (
	"encoding/json"
	"maps"
	"slices"
)

// Disk keeps one small record in the node's data directory. Losing it is harmless: an old disk then looks like an old file.
type Disk interface {
	Load() []byte
	Store([]byte)
}

// diskRecord describes the file with which a data directory was last used. If both go back in time together, the node has an old disk,
// and its file was not rolled back.
type diskRecord struct {
	Digest string `json:"digest"`
	// Reliable is unset in records that 0.10 wrote below its own level. An earlier release may have used the directory with another file since.
	Reliable bool `json:"reliable,omitempty"`
	// Entries are kept until apps are applied. A node that makes the first change by restarting has no other way to know what it removes.
	Entries []entry `json:"entries,omitempty"`
}

// loadDisk returns the zero record if there is none.
func loadDisk(disk Disk) (r diskRecord) {
	if disk == nil || json.Unmarshal(disk.Load(), &r) != nil {
		return diskRecord{}
	}
	return r
}

// lastUsed returns the digest of the file that the data directory was last used with, or "" if that is unknown.
func (r diskRecord) lastUsed() string {
	if !r.Reliable {
		return ""
	}
	return r.Digest
}

func (k *Keeper) storeDisk(s State, file File) {
	if k.Disk == nil {
		return
	}
	r := diskRecord{Digest: file.Digest, Reliable: true}
	if s.Apps == nil {
		r.Entries = slices.Sorted(maps.Keys(file.entries()))
	}
	text, _ := json.Marshal(r) // plain data
	k.Disk.Store(text)
}

// previousEntries returns the entries of the file that this node has last recorded in the log, or nil if they are unknown.
func (k *Keeper) previousEntries(s State) entries {
	if previous := k.previous.Load(); previous != nil {
		return *previous
	}
	if k.onDisk.Digest != s.Files[k.Node] || k.onDisk.Entries == nil {
		return nil
	}
	set := entries{}
	for _, e := range k.onDisk.Entries {
		set[e] = true
	}
	return set
}
