package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"
)

// When a file is damaged, the archive moves the whole database into a quarantine directory and continues with an empty one. Salvage then
// copies back what is readable and determines what is lost. The archive reports Damage until its user has restored that.

// ErrDamaged means that a read failed because the archive is damaged.
var ErrDamaged = errors.New("the message store is damaged")

// Damage describes what an archive may lack. It is immutable.
type Damage struct {
	Salvaging bool          // readable messages are still in quarantine, so any channel may be incomplete
	Unknown   bool          // messages of any channel may be lost
	Channels  []LostChannel // otherwise, the channels that lost messages, in order
}

// LostChannel is a channel that lost publishes, with the count and digest that it had before.
type LostChannel struct {
	Channel
	Count  int64
	Digest uint64
}

// Within returns the lost channels whose hashes are from first to last.
func (d *Damage) Within(first, last uint64) []LostChannel {
	from, _ := slices.BinarySearchFunc(d.Channels, Channel{Hash: first}, LostChannel.Compare)
	to := from
	for to < len(d.Channels) && d.Channels[to].Hash <= last {
		to++
	}
	return d.Channels[from:to]
}

// damageMark is the mark that holds a lossRecord while the archive is damaged.
const damageMark = "damage"

// maxLostChannels bounds a lossRecord. Beyond it, all channels count as damaged.
const maxLostChannels = 10_000

// lossRecord is the durable form of Damage.
type lossRecord struct {
	Unknown  bool
	Channels []LostChannel
	Progress salvageProgress
}

func (r *lossRecord) encode() []byte {
	b, _ := json.Marshal(r) // only numbers and strings
	return b
}

func decodeLoss(b []byte) (r lossRecord) {
	if b != nil && json.Unmarshal(b, &r) != nil {
		return lossRecord{Unknown: true}
	}
	return r
}

// Damage returns nil if the archive is intact.
func (s *Store) Damage() *Damage { return s.damage.Load() }

// Corruptions counts the damage found since Open. It grows before a damaged database is replaced, so a sequence of reads saw a single
// database if the count is the same before and after it.
func (s *Store) Corruptions() uint64 { return s.corruptions.Load() }

// reportDamage makes the writer replace a database. It does not block.
func (s *Store) reportDamage(e *engine, cause error) {
	s.mu.Lock()
	first := e.life.Err() == nil
	if first {
		e.end(ErrDamaged)
		s.replacing = true
		s.publishDamage()
		s.corruptions.Add(1)
	}
	s.mu.Unlock()
	if first {
		s.opt.Log.Error("message store: corruption detected; rebuilding the store from its readable data and from replicas", "dir", s.opt.Dir, "err", cause.Error())
		s.wake.Raise()
	}
}

// publishDamage updates the result of Damage. s.mu must be held.
func (s *Store) publishDamage() {
	d := &Damage{Salvaging: s.replacing || len(s.quarantined) > 0, Unknown: s.loss.Unknown, Channels: s.loss.Channels}
	if !d.Salvaging && !d.Unknown && len(d.Channels) == 0 {
		d = nil
	}
	if s.damage.Swap(d) != d && s.opt.OnDamage != nil {
		s.opt.OnDamage()
	}
}

// Restored reports whether a channel again starts with the publishes that it had before the damage.
func (s *Store) Restored(c LostChannel) (restored bool, err error) {
	err = s.digests(c.Channel, Range{}, c.Count, func(d Digest) bool {
		restored = d.Count == c.Count && d.Sum == c.Digest
		return false
	})
	return restored && err == nil, err
}

// Resolve ends the damaged state, because everything in d has been restored or given up. It returns ErrDamaged if more damage has been
// found since. It must not run concurrently with Salvage.
func (s *Store) Resolve(ctx context.Context, d *Damage) error {
	if s.Damage() != d || d.Salvaging {
		return ErrDamaged
	}
	return s.saveLoss(ctx, lossRecord{}, "")
}

// saveLoss makes a lossRecord durable and publishes it. salvaged, if not empty, is a quarantine directory that no longer exists.
func (s *Store) saveLoss(ctx context.Context, r lossRecord, salvaged string) error {
	s.mu.Lock()
	value := r.encode()
	pending := slices.ContainsFunc(s.quarantined, func(dir string) bool { return dir != salvaged })
	if !pending && !s.replacing && !r.Unknown && len(r.Channels) == 0 {
		value = nil
	}
	s.mu.Unlock()
	if err := s.await(ctx, op{mark: damageMark, value: value}); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loss = r
	s.quarantined = slices.DeleteFunc(s.quarantined, func(dir string) bool { return dir == salvaged })
	s.publishDamage()
	return nil
}

const (
	quarantinePrefix = "quarantine-"
	// quarantineTemp collects the files until all have been moved, so that a move interrupted by a crash can be finished.
	quarantineTemp = "quarantine.tmp"
)

func (s *Store) newestQuarantined() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.quarantined) == 0 {
		return ""
	}
	return s.quarantined[len(s.quarantined)-1]
}

// listQuarantined returns the paths of the quarantine directories, the oldest first.
func listQuarantined(files FS, dir string) (paths []string, err error) {
	names, err := files.List(dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	newest := ""
	for _, name := range names {
		if strings.HasPrefix(name, quarantinePrefix) {
			newest = files.PathJoin(dir, name)
			paths = append(paths, newest)
		}
	}
	if !slices.Contains(names, quarantineTemp) {
		return paths, nil
	}
	newest, err = quarantine(files, dir, newest)
	return append(paths, newest), err
}

// quarantine moves the files of the database in dir to a new subdirectory, whose name sorts after that of newest.
func quarantine(files FS, dir, newest string) (string, error) {
	temp := files.PathJoin(dir, quarantineTemp)
	if err := errors.Join(files.MkdirAll(temp, 0o700), syncDir(files, dir)); err != nil {
		return "", err
	}
	names, err := files.List(dir)
	if err != nil {
		return "", err
	}
	for _, name := range names {
		if !isDatabaseFile(name) {
			continue
		}
		if err := files.Rename(files.PathJoin(dir, name), files.PathJoin(temp, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	if err := errors.Join(syncDir(files, temp), syncDir(files, dir)); err != nil {
		return "", err
	}
	previous, _ := strconv.ParseInt(strings.TrimPrefix(files.PathBase(newest), quarantinePrefix), 10, 64)
	path := files.PathJoin(dir, fmt.Sprintf("%s%019d", quarantinePrefix, max(previous+1, time.Now().UnixNano())))
	if err := files.Rename(temp, path); err != nil {
		return "", err
	}
	return path, syncDir(files, dir)
}

// isDatabaseFile excludes the lock, and foreign entries such as lost+found.
func isDatabaseFile(name string) bool {
	return name == watermarkFile || strings.HasSuffix(name, tableSuffix) || strings.HasSuffix(name, walSuffix) ||
		strings.HasPrefix(name, optionsPrefix) || strings.HasPrefix(name, "MANIFEST-") || strings.HasPrefix(name, "marker.")
}
