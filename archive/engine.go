package archive

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
)

// pebbleFormat is the on-disk format of Pebble. Pebble upgrades a directory irreversibly, so raising it prevents a rollback to an
// earlier release.
const pebbleFormat = pebble.FormatValueSeparation

// engine is one open Pebble database. The Store replaces it when its files are damaged.
//
// Nothing takes Pebble snapshots, because compactions preserve deleted values that a snapshot can see.
type engine struct {
	db    any // use pebbleDB
	files *engineFS
	users sync.WaitGroup // calls of Store.use in progress
	// walTurn is held during a commit and while Pebble switches to a new WAL. Pebble serializes these with a mutex, but waiting for a
	// mutex cannot be cancelled, and stops the clock of a simulation.
	walTurn semaphore

	// life ends when the database is found damaged or the archive is closed. It interrupts background work.
	life context.Context
	end  context.CancelCauseFunc

	garbage  garbage
	hasNotes atomic.Bool // a channel may have notes
}

// pebbleDB returns the database of an engine.
//
// A package compiles the generic code of all types that it can reach through fields and method signatures, even unexported ones. Pebble's
// types would add 850 functions to every package that can reach a Store. So only functions and the writer name them, and Store has no
// field or method that names the writer.
func pebbleDB(e *engine) *pebble.DB { return e.db.(*pebble.DB) }

// pebbleOptions configures a small cache and small memtables, because nodes of any size run this, and Bloom filters, so that channels
// without messages cost no read. onDamage runs inside Pebble's read path and must not block.
func pebbleOptions(opt *Options, files FS, onDamage func(error)) *pebble.Options {
	o := &pebble.Options{
		FS:                          files,
		CacheSize:                   opt.Cache,
		MemTableSize:                16 << 20,
		MemTableStopWritesThreshold: 4,
		L0CompactionThreshold:       2,
		MaxOpenFiles:                500,
		FormatMajorVersion:          pebbleFormat,
		Logger:                      logger{opt},
		EventListener: &pebble.EventListener{
			DataCorruption: func(info pebble.DataCorruptionInfo) { onDamage(fmt.Errorf("%s: %w", info.Path, info.Details)) },
			BackgroundError: func(err error) {
				if isCorruption(err) {
					onDamage(err)
				} else if !isNoSpace(err) { // engineFS logs a full disk once
					opt.Log.Warn("message store: background operation failed", "err", err.Error())
				}
			},
		},
	}
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
		o.Levels[i].BlockSize = 16 << 10
	}
	o.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionBalanced })
	return o
}

// isCorruption reports whether an error of an open database means that a file is corrupt, truncated or missing.
func isCorruption(err error) bool {
	return pebble.IsCorruptionError(err) || errors.Is(err, errKey) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, fs.ErrNotExist)
}

// use runs f with the current database. It returns ErrDamaged if f finds corruption, and while a damaged database is being replaced.
// f must not wait for a write, because the writer waits for f before it replaces the database.
func (s *Store) use(f func(*engine) error) error {
	s.mu.Lock()
	e := s.current
	if err := context.Cause(e.life); err != nil {
		s.mu.Unlock()
		return err
	}
	e.users.Add(1)
	s.mu.Unlock()
	defer e.users.Done()
	err := f(e)
	if err == nil {
		return nil
	}
	if isCorruption(err) {
		s.reportDamage(e, err)
	}
	if cause := context.Cause(e.life); cause != nil {
		return cause
	}
	return err
}

// useUntil is use for long operations. The context of f also ends with the database.
func (s *Store) useUntil(ctx context.Context, f func(context.Context, *engine) error) error {
	return s.use(func(e *engine) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(e.life, cancel)()
		return f(ctx, e)
	})
}

// semaphore is a lock whose waiters can be cancelled. Its capacity is 1.
type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s semaphore) release() { <-s }

// flush writes the memtables to tables. It returns the WAL files that are obsolete as a result.
func (e *engine) flush(ctx context.Context) (obsolete []string, err error) {
	if err := e.walTurn.acquire(ctx); err != nil {
		return nil, err
	}
	var flushed <-chan struct{}
	if obsolete, err = listFiles(e.files, e.files.opt.Dir, walSuffix); err == nil {
		flushed, err = pebbleDB(e).AsyncFlush()
	}
	if e.walTurn.release(); err != nil {
		return nil, err
	}
	select {
	case <-flushed:
		return obsolete, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// removeWALs flushes the memtables and removes the WAL files, which Pebble would retain for recycling. The next WAL is a new file,
// because a recycled one keeps its old contents beyond the write position.
func (e *engine) removeWALs(ctx context.Context) error {
	e.files.noRecycle.Store(true)
	defer e.files.noRecycle.Store(false)
	obsolete, err := e.flush(ctx)
	if err != nil {
		return err
	}
	for _, path := range obsolete {
		if err := e.files.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return syncDir(e.files, e.files.opt.Dir)
}

// compactRange compacts the keys from first to last down to the lowest level. Pebble may switch the WAL before it starts to wait for the
// compaction, so walTurn is held until then.
func (e *engine) compactRange(ctx context.Context, first, last []byte) error {
	if err := e.walTurn.acquire(ctx); err != nil {
		return err
	}
	release := sync.OnceFunc(e.walTurn.release)
	defer release()
	return pebbleDB(e).Compact(notifyOnWait{ctx, release}, first, append(slices.Clip(last), 0), false)
}

// notifyOnWait is a context that reports when its user starts to wait.
type notifyOnWait struct {
	context.Context
	notify func()
}

func (c notifyOnWait) Done() <-chan struct{} {
	c.notify()
	return c.Context.Done()
}

// get reads a row.
func (e *engine) get(key []byte) (value []byte, found bool, err error) {
	b, closer, err := pebbleDB(e).Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	value = append([]byte(nil), b...)
	return value, true, closer.Close()
}

// each calls visit for every row of one kind.
func (e *engine) each(kind byte, visit func(key, value []byte) error) error {
	iter, err := pebbleDB(e).NewIter(&pebble.IterOptions{LowerBound: []byte{kind}, UpperBound: []byte{kind + 1}})
	if err != nil {
		return err
	}
	for iter.First(); iter.Valid() && err == nil; iter.Next() {
		err = visit(iter.Key(), iter.Value())
	}
	return errors.Join(err, iter.Close())
}

// number returns the number of a channel, if the channel has any publishes.
func (e *engine) number(c Channel) (n uint64, found bool, err error) {
	b, found, err := e.get(channelKey(c))
	if err != nil || !found {
		return 0, false, err
	}
	if len(b) != 8 {
		return 0, false, errKey
	}
	return binary.BigEndian.Uint64(b), true, nil
}

func (e *engine) state(number uint64) (st state, found bool, err error) {
	b, found, err := e.get(numberKey(rowState, number))
	if err != nil || !found {
		return st, false, err
	}
	if st, err = decodeState(b); err == nil {
		err = e.readNotes(number, &st.Usage)
	}
	return st, err == nil, err
}

// logger passes Pebble's warnings to the node's log, and drops its informational lines.
type logger struct{ opt *Options }

func (logger) Infof(string, ...any) {}

func (l logger) Errorf(format string, args ...any) {
	l.opt.Log.Warn("message archive", "err", fmt.Sprintf(format, args...))
}

func (l logger) Fatalf(format string, args ...any) {
	if len(args) == 1 {
		if err, ok := args[0].(error); ok { // keep the error, so that callers can recognize a full disk
			l.opt.Fatal(fmt.Errorf("message store in %s: %w", l.opt.Dir, err))
			return
		}
	}
	l.opt.Fatal(fmt.Errorf("message store in %s: %s", l.opt.Dir, fmt.Sprintf(format, args...)))
}
