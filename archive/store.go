package archive

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// format is that of the rows. An archive of another one is refused.
const format = 1

// pebbleFormat is the on-disk format of Pebble. Pebble upgrades a directory irreversibly, so raising it prevents a rollback to an
// earlier release.
const pebbleFormat = pebble.FormatValueSeparation

// Options are what a Store is opened with.
type Options struct {
	Dir   string
	Cache int64         // bytes of blocks kept in memory; 0: 32 MB
	Queue int64         // bytes that may wait to be written; 0: 64 MB
	Now   func() int64  // Unix time in ms; nil: the clock's
	Every time.Duration // how often is looked for what is too old; 0: a second
	Log   *slog.Logger  // nil: none
	// Kind says what a publish is that was written; nil: a message. Keep.Last needs it.
	Kind func(data []byte) Kind
	// Fatal is told of a failed disk. What was written last may be lost, and the archive must not be used any more: the
	// process has to end. nil: panic.
	Fatal func(error)
	// FS is the file system that holds Dir; nil is the operating system's.
	FS FS
}

// FS is a file system that can hold an archive.
type FS = vfs.FS

// OSFS is the operating system's file system.
var OSFS FS = vfs.Default

// Store is the archive of one node. All methods may be called at any time and by any goroutine.
type Store struct {
	opt   Options
	db    *pebble.DB
	ended chan struct{} // closed when the writer has ended
	wake  chan struct{} // holds one token when there is something for the writer

	commitBegan atomic.Pointer[time.Time] // nil while the writer is idle

	mu      sync.Mutex
	queue   []op
	waiting int64 // bytes in queue
	closed  bool
	groups  map[string]Usage // by groupKey
}

var (
	// ErrBusy says that more waits to be written than there is room for.
	ErrBusy = errors.New("the disk does not keep up with what is to be stored")
	// ErrClosed says that the archive was closed.
	ErrClosed = errors.New("the message archive is closed")
)

// Open opens the archive in a directory, or makes one that only this user can read.
func Open(opt Options) (*Store, error) {
	if opt.Cache == 0 {
		opt.Cache = 32 << 20
	}
	if opt.Queue == 0 {
		opt.Queue = 64 << 20
	}
	if opt.Now == nil {
		opt.Now = func() int64 { return time.Now().UnixMilli() }
	}
	if opt.Every == 0 {
		opt.Every = time.Second
	}
	if opt.FS == nil {
		opt.FS = vfs.Default
	}
	if opt.Kind == nil {
		opt.Kind = func([]byte) Kind { return Message }
	}
	if opt.Log == nil {
		opt.Log = slog.New(slog.DiscardHandler)
	}
	if opt.Fatal == nil {
		opt.Fatal = func(err error) { panic(err) }
	}
	err := opt.FS.MkdirAll(opt.Dir, 0o700) // Pebble would let other users read it
	var db *pebble.DB
	if err == nil {
		db, err = pebble.Open(opt.Dir, engine(&opt))
	}
	if err != nil {
		return nil, fmt.Errorf("opening the message archive in %s: %w", opt.Dir, err)
	}
	s := &Store{opt: opt, db: db, ended: make(chan struct{}), wake: make(chan struct{}, 1), groups: map[string]Usage{}}
	w := &writer{Store: s, rows: map[string]*row{}, touched: map[*row]struct{}{}}
	if err := errors.Join(w.loadFormat(), s.loadGroups()); err != nil {
		return nil, errors.Join(fmt.Errorf("reading the message archive in %s: %w", opt.Dir, err), db.Close())
	}
	go w.run()
	return s, nil
}

// engine is how Pebble is run: one small cache, filters so that channels without messages cost no read, and little memory for
// what is not written yet, since nodes of any size run this.
func engine(opt *Options) *pebble.Options {
	o := &pebble.Options{
		FS:                          opt.FS,
		CacheSize:                   opt.Cache,
		MemTableSize:                16 << 20,
		MemTableStopWritesThreshold: 4,
		L0CompactionThreshold:       2,
		MaxOpenFiles:                500,
		FormatMajorVersion:          pebbleFormat,
		Logger:                      logger{opt},
	}
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
		o.Levels[i].BlockSize = 16 << 10
	}
	o.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionBalanced })
	return o
}

// logger gives Pebble's lines to the node's log. Its informative ones are many and for who works on Pebble.
type logger struct{ opt *Options }

func (logger) Infof(string, ...any) {}

func (l logger) Errorf(format string, args ...any) {
	l.opt.Log.Warn("message archive", "err", fmt.Sprintf(format, args...))
}

func (l logger) Fatalf(format string, args ...any) {
	if len(args) == 1 {
		if err, ok := args[0].(error); ok { // whoever reads it can tell a full disk by it
			l.opt.Fatal(fmt.Errorf("message archive in %s: %w", l.opt.Dir, err))
			return
		}
	}
	l.opt.Fatal(fmt.Errorf("message archive in %s: %s", l.opt.Dir, fmt.Sprintf(format, args...)))
}

func (s *Store) loadGroups() error {
	iter, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{rowGroup}, UpperBound: []byte{rowGroup + 1}})
	if err != nil {
		return err
	}
	for iter.First(); iter.Valid(); iter.Next() {
		u, err := decodeUsage(iter.Value())
		if err != nil {
			return errors.Join(err, iter.Close())
		}
		s.groups[string(iter.Key())] = u
	}
	return iter.Close()
}

// Close writes what waits and closes the archive.
func (s *Store) Close() error {
	s.mu.Lock()
	was := s.closed
	s.closed = true
	s.mu.Unlock()
	if was {
		return ErrClosed
	}
	s.rouse()
	<-s.ended
	return s.db.Close()
}

func (s *Store) rouse() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// get reads a row.
func (s *Store) get(key []byte) (value []byte, found bool, err error) {
	b, closer, err := s.db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	value = append([]byte(nil), b...)
	return value, true, closer.Close()
}

// number is that of a channel, if anything is kept of it.
func (s *Store) number(c Channel) (n uint64, found bool, err error) {
	b, found, err := s.get(channelKey(c))
	if err != nil || !found {
		return 0, false, err
	}
	if len(b) != 8 {
		return 0, false, errKey
	}
	return binary.BigEndian.Uint64(b), true, nil
}

// Range is a part of a channel's publishes. The zero Range is all of them.
type Range struct {
	After     Serial // without this one and those before it
	Until     Serial // with this one, and without those behind it; zero: no bound
	Backwards bool   // the newest first
}

// bounds are the keys of a range.
func (r Range) bounds(number uint64) *pebble.IterOptions {
	o := &pebble.IterOptions{LowerBound: numberKey(rowEntry, number), UpperBound: upTo(numberKey(rowEntry, number))}
	if r.After != (Serial{}) {
		o.LowerBound = append(entryKey(number, r.After), 0)
	}
	if r.Until != (Serial{}) {
		o.UpperBound = append(entryKey(number, r.Until), 0)
	}
	return o
}

// publishes iterates over a range of a channel. It is nil when nothing is kept of the channel.
func (s *Store) publishes(c Channel, r Range) (*pebble.Iterator, error) {
	number, found, err := s.number(c)
	if err != nil || !found {
		return nil, err
	}
	return s.db.NewIter(r.bounds(number))
}

// Read gives publishes in order until yield says false. The data is valid during the call only.
func (s *Store) Read(c Channel, r Range, yield func(at Serial, data []byte) bool) error {
	iter, err := s.publishes(c, r)
	if err != nil || iter == nil {
		return err
	}
	begin, next := iter.First, iter.Next
	if r.Backwards {
		begin, next = iter.Last, iter.Prev
	}
	for ok := begin(); ok; ok = next() {
		data, err := iter.ValueAndErr()
		if err != nil {
			return errors.Join(err, iter.Close())
		}
		if !yield(serialAt(iter.Key()[9:]), data) {
			break
		}
	}
	return iter.Close()
}

// Changes gives the publishes that change what was published from one serial to another, both included: by what they
// change, then in order. The data is valid during the call only.
func (s *Store) Changes(c Channel, from, to Serial, yield func(of, at Serial, data []byte) bool) error {
	number, found, err := s.number(c)
	if err != nil || !found {
		return err
	}
	snapshot := s.db.NewSnapshot()
	defer snapshot.Close()
	iter, err := snapshot.NewIter(&pebble.IterOptions{
		LowerBound: changeKey(number, from, Serial{}), UpperBound: append(changeKey(number, to, last), 0),
	})
	if err != nil {
		return err
	}
	for iter.First(); iter.Valid(); iter.Next() {
		of, at := serialAt(iter.Key()[9:]), serialAt(iter.Key()[9+serialBytes:])
		data, closer, err := snapshot.Get(entryKey(number, at))
		if errors.Is(err, pebble.ErrNotFound) {
			continue // it was removed by itself
		}
		if err != nil {
			return errors.Join(err, iter.Close())
		}
		more := yield(of, at, data)
		if err := closer.Close(); err != nil {
			return errors.Join(err, iter.Close())
		}
		if !more {
			break
		}
	}
	return iter.Close()
}

// Channels gives the channels of which something is kept, whose hashes are from one to another, both included, and that come
// after one of them (the zero Channel: all), in order and with their usage and bounds.
func (s *Store) Channels(from, to uint64, after Channel, yield func(Channel, Usage) bool) error {
	return s.channels(from, to, after, func(c Channel, st *state) bool {
		u := st.Usage
		u.Keep = st.keep
		return yield(c, u)
	})
}

func (s *Store) channels(from, to uint64, after Channel, yield func(Channel, *state) bool) error {
	o := &pebble.IterOptions{LowerBound: numberKey(rowChannel, from), UpperBound: upTo(numberKey(rowChannel, to))}
	if after != (Channel{}) && after.Hash >= from {
		o.LowerBound = append(channelKey(after), 0)
	}
	iter, err := s.db.NewIter(o)
	if err != nil {
		return err
	}
	for iter.First(); iter.Valid(); iter.Next() {
		c, err := parseChannel(iter.Key())
		if err != nil {
			return errors.Join(err, iter.Close())
		}
		st, found, err := s.state(binary.BigEndian.Uint64(iter.Value()))
		if err != nil {
			return errors.Join(err, iter.Close())
		}
		if found && !yield(c, &st) {
			break
		}
	}
	return iter.Close()
}

// Regroup changes what channels keep, and trims those that have more in the background. of is asked for each channel; false leaves it as
// it is.
func (s *Store) Regroup(ctx context.Context, of func(Channel) (Keep, bool)) error {
	var failed error
	err := s.channels(0, 1<<64-1, Channel{}, func(c Channel, st *state) bool {
		if keep, ok := of(c); ok && keep != st.keep {
			failed = s.Write(c, keep, nil, nil)
		}
		return failed == nil && ctx.Err() == nil
	})
	return errors.Join(err, failed)
}

func (s *Store) state(number uint64) (st state, found bool, err error) {
	b, found, err := s.get(numberKey(rowState, number))
	if err != nil || !found {
		return st, false, err
	}
	st, err = decodeState(b)
	return st, err == nil, err
}

// Free is how much room is left on the disk, and how much it has.
func (s *Store) Free() (free, total uint64, err error) {
	u, err := s.opt.FS.GetDiskUsage(s.opt.Dir)
	return u.AvailBytes, u.TotalBytes, err
}

// DiskBytes is what the archive takes on disk.
func (s *Store) DiskBytes() uint64 { return s.db.Metrics().DiskSpaceUsage() }

// Mark reads what SetMark has written; nil when there is none.
func (s *Store) Mark(name string) ([]byte, error) {
	b, _, err := s.get(markKey(name))
	return b, err
}

// Marks gives the marks whose names begin with a prefix.
func (s *Store) Marks(prefix string, yield func(name string, value []byte)) error {
	key := markKey(prefix)
	iter, err := s.db.NewIter(&pebble.IterOptions{LowerBound: key, UpperBound: upTo(key)})
	if err != nil {
		return err
	}
	for iter.First(); iter.Valid(); iter.Next() {
		yield(string(iter.Key()[1:]), append([]byte(nil), iter.Value()...))
	}
	return iter.Close()
}

// Waiting is how many bytes wait to be written.
func (s *Store) Waiting() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiting
}

// Stalled returns the age of the commit in progress, or 0 if there is none. It includes Pebble's write stalls.
func (s *Store) Stalled() time.Duration {
	if began := s.commitBegan.Load(); began != nil {
		return time.Since(*began)
	}
	return 0
}

// Checkpoint makes a copy of the archive in a directory that does not exist yet, of which most are hard links.
func (s *Store) Checkpoint(dir string) error { return s.db.Checkpoint(dir, pebble.WithFlushedWAL()) }
