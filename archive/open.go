package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
)

const optionsPrefix = "OPTIONS-"

// errFormat means that a newer release wrote the archive.
var errFormat = errors.New("use the version that wrote it, or a newer one")

// isSystemError reports whether the operating system refused or failed an operation, which says nothing about the contents of a file.
func isSystemError(err error) bool {
	_, path := errors.AsType[*fs.PathError](err)
	_, errno := errors.AsType[syscall.Errno](err)
	return (path || errno) && !errors.Is(err, fs.ErrNotExist)
}

// startWriter opens the database in the directory, or a new one if that is damaged.
func startWriter(s *Store) (w *writer, err error) {
	if s.quarantined, err = listQuarantined(s.opt.FS, s.opt.Dir); err != nil {
		return nil, err
	}
	e := s.newEngine()
	if err = s.verify(e); err == nil {
		w, err = loadDatabase(s, e, nil)
	}
	if err == nil || errors.Is(err, errFormat) || isSystemError(err) {
		return w, err
	}
	s.reportDamage(e, err)
	return replaceDatabase(s, nil)
}

func (s *Store) newEngine() *engine {
	e := &engine{files: &engineFS{FS: s.opt.FS, opt: &s.opt, closing: s.closing, ballast: &s.ballast}, walTurn: make(semaphore, 1)}
	e.life, e.end = context.WithCancelCause(context.Background())
	return e
}

// verify checks that no commit is missing. It changes no file: a regular open would delete the tables that a damaged MANIFEST omits.
func (s *Store) verify(e *engine) error {
	files, dir := s.opt.FS, s.opt.Dir
	durable, err := readWatermark(files, dir)
	if errors.Is(err, errWatermark) {
		err = s.discard(watermarkFile, err)
	}
	if err != nil {
		return err
	}
	o := pebbleOptions(&s.opt, tablesOnly{files}, func(error) {})
	o.ReadOnly, o.Lock = true, s.lock
	db, err := pebble.Open(dir, o)
	var row []byte
	switch {
	case errors.Is(err, pebble.ErrDBDoesNotExist):
		if tables, err := listFiles(files, dir, tableSuffix); err != nil || len(tables) == 0 && durable == 0 {
			return err
		}
		return errors.New("the MANIFEST marker is missing")
	case err != nil && strings.Contains(err.Error(), "unknown format major version"):
		return fmt.Errorf("%v: %w", err, errFormat)
	case err == nil:
		row, _, err = (&engine{db: db}).get([]byte{rowCommit})
		err = errors.Join(err, db.Close())
	}
	if err != nil {
		return err
	}
	logged, err := readWALs(files, dir, decodeCommit(row).number)
	if err == nil && (logged.gap || logged.last < durable) {
		err = fmt.Errorf("commit %d is missing: a WAL or MANIFEST file is corrupt or truncated", logged.last+1)
	}
	if err != nil {
		return err
	}
	return s.verifyOptions(e)
}

// verifyOptions removes OPTIONS files that Pebble would reject. It writes a new one at every start.
func (s *Store) verifyOptions(e *engine) error {
	names, err := s.opt.FS.List(s.opt.Dir)
	if err != nil {
		return err
	}
	o := pebbleOptions(&s.opt, e.files, nil)
	o.EnsureDefaults()
	for _, name := range names {
		if !strings.HasPrefix(name, optionsPrefix) {
			continue
		}
		text, err := readFile(s.opt.FS, s.opt.FS.PathJoin(s.opt.Dir, name))
		if err != nil {
			return err
		}
		if invalid := o.CheckCompatibility(s.opt.Dir, string(text)); invalid != nil {
			if err := s.discard(name, invalid); err != nil {
				return err
			}
		}
	}
	return nil
}

// discard removes a corrupt file that holds no messages.
func (s *Store) discard(name string, cause error) error {
	path := s.opt.FS.PathJoin(s.opt.Dir, name)
	s.corruptions.Add(1)
	s.opt.Log.Warn("message store: replacing a corrupt file; no messages are affected", "file", path, "err", cause.Error())
	return s.opt.FS.Remove(path)
}

// tablesOnly hides the WAL and OPTIONS files from Pebble.
type tablesOnly struct{ FS }

func (f tablesOnly) List(dir string) ([]string, error) {
	names, err := f.FS.List(dir)
	return slices.DeleteFunc(names, func(name string) bool {
		return strings.HasSuffix(name, walSuffix) || strings.HasPrefix(name, optionsPrefix)
	}), err
}

// loadDatabase opens the database and makes it the current one. A database that replaces a damaged one starts with the given marks, or else with
// those that can be salvaged.
func loadDatabase(s *Store, e *engine, inherited map[string][]byte) (_ *writer, err error) {
	o := pebbleOptions(&s.opt, e.files, func(err error) { s.reportDamage(e, err) })
	o.Lock = s.lock
	if e.db, err = pebble.Open(s.opt.Dir, o); err != nil {
		return nil, err
	}
	w := newWriter(s, e)
	s.mu.Lock()
	s.held = map[uint64]heldChannel{}
	s.mu.Unlock()
	defer func() {
		if err != nil {
			_ = w.close() // the first error explains more
		}
	}()
	if w.watermark.file, err = s.opt.FS.OpenReadWrite(s.opt.FS.PathJoin(s.opt.Dir, watermarkFile), watermarkCategory); err != nil {
		return nil, err
	}
	marks, groups, err := w.loadRows()
	if err != nil {
		return nil, err
	}
	var ops []op
	if newest := s.newestQuarantined(); newest != "" && w.committed.number == 0 {
		if marks = maps.Clone(inherited); marks == nil {
			if marks, err = salvageMarks(&s.opt, newest); err != nil {
				return nil, err
			}
		}
		if marks[damageMark] == nil {
			marks[damageMark] = new(lossRecord).encode()
		}
		for name, value := range marks {
			ops = append(ops, op{mark: name, value: value})
		}
	}
	w.numbers = true // so that the commit is not empty: an earlier release may have left the commit row out of date
	if err := errors.Join(w.commit(ops, false), syncDir(s.opt.FS, s.opt.Dir)); err != nil {
		return nil, err
	}
	if w.next > 1 {
		e.garbage.addEverywhere() // the previous process may have left some
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil {
		s.loss = decodeLoss(marks[damageMark])
	}
	s.current, s.marks, s.groups, s.replacing = e, marks, groups, e.life.Err() != nil
	s.publishDamage()
	e.files.mayWait.Store(true)
	return w, nil
}

// replaceDatabase quarantines the files of a damaged database, which is closed, and opens an empty one.
func replaceDatabase(s *Store, marks map[string][]byte) (*writer, error) {
	dir, err := quarantine(s.opt.FS, s.opt.Dir, s.newestQuarantined())
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.quarantined = append(s.quarantined, dir)
	running := s.current != nil
	s.mu.Unlock()
	e := s.newEngine()
	e.files.mayWait.Store(running)
	return loadDatabase(s, e, marks)
}
