package archive

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/sstable"
)

// Scrub verifies the checksums of all tables, bypassing the block cache. It first flushes the memtables, so that no message depends on
// the WAL. pace is called after every read and limits the rate. If a table is damaged, Scrub returns ErrDamaged and the archive replaces
// the database.
func (s *Store) Scrub(ctx context.Context, pace func(bytes int) error) error {
	var (
		scrubbed *engine
		tables   map[string]bool
	)
	err := s.useUntil(ctx, func(ctx context.Context, e *engine) (err error) {
		if pebbleDB(e).Metrics().WAL.Size > 0 {
			_, err = e.flush(ctx)
		}
		if err == nil {
			scrubbed = e
			tables, err = e.liveTables()
		}
		return err
	})
	if err != nil {
		return err
	}
	options := readerOptions(&s.opt)
	for path := range tables {
		if err := scrubTable(s, scrubbed, path, options, pace); err != nil {
			return err
		}
	}
	return nil
}

// scrubTable does not hold the database while it reads, because that is slow.
func scrubTable(s *Store, scrubbed *engine, path string, options sstable.ReaderOptions, pace func(int) error) error {
	file := &pacedFile{pace: pace}
	var invalid error
	if file.ReadableFile, invalid = s.opt.FS.Open(path); invalid == nil {
		var r *sstable.Reader
		if r, invalid = openTable(file, options); invalid == nil {
			invalid = errors.Join(r.ValidateBlockChecksums(), r.Close())
		}
	}
	if file.interrupted != nil {
		return file.interrupted
	}
	if invalid == nil || isSystemError(invalid) {
		return invalid
	}
	return s.use(func(e *engine) error {
		live, err := e.liveTables()
		if e != scrubbed || err != nil || !live[path] {
			return err // a compaction has removed it
		}
		s.reportDamage(e, fmt.Errorf("%s: %w", path, invalid))
		return ErrDamaged
	})
}

type pacedFile struct {
	sstable.ReadableFile
	pace        func(bytes int) error
	interrupted error
}

func (f *pacedFile) ReadAt(b []byte, offset int64) (int, error) {
	if f.interrupted == nil {
		f.interrupted = f.pace(len(b))
	}
	if f.interrupted != nil {
		return 0, f.interrupted
	}
	return f.ReadableFile.ReadAt(b, offset)
}

// liveTables returns the paths of the tables that the database consists of.
func (e *engine) liveTables() (map[string]bool, error) {
	levels, err := pebbleDB(e).SSTables()
	paths := map[string]bool{}
	for _, level := range levels {
		for i := range level {
			paths[e.files.PathJoin(e.files.opt.Dir, level[i].BackingSSTNum.String()+tableSuffix)] = true
		}
	}
	return paths, err
}
