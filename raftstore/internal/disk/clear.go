package disk

import (
	"context"
	"os"

	"go.etcd.io/bbolt"

	"innkeeper/raftstore/internal/boltfile"
)

// clearChunk is how many pages one transaction clears. Appends wait for it.
const clearChunk = 512

// ClearUnused overwrites the remains of deleted entries in the journal and in free pages. It returns ErrClosed when ctx ends.
func (g *Guard) ClearUnused(ctx context.Context) error {
	dir, ok := g.Session.(*dirSession)
	if !ok {
		return nil // a disk in memory has no unused space
	}
	file, err := os.OpenFile(dir.File(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	err = g.write("clearing the journal", dir.clearJournal)
	for first, more := 0, true; more && err == nil; first += clearChunk {
		if ctx.Err() != nil {
			return ErrClosed
		}
		err = g.write("clearing free pages", func() (err error) {
			more, err = dir.clearPages(file, first)
			return err
		})
	}
	return err
}

func (s *dirSession) clearJournal() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.journal.writer == nil {
		return nil
	}
	return s.journal.writer.ClearObsolete()
}

func (s *dirSession) clearPages(file *os.File, first int) (more bool, err error) {
	err = s.update(func(tx *bbolt.Tx) (err error) {
		s.reading.Lock()
		defer s.reading.Unlock()
		more, err = boltfile.ClearFreePages(tx, file, first, first+clearChunk)
		return err
	})
	return more, err
}
