package boltfile

import (
	"bytes"
	"os"

	"go.etcd.io/bbolt"
)

// ClearFreePages writes zeros to the free pages from first up to end, and reports whether the file may have later pages.
//
// tx must be writable and have no changes, and no older transaction may be open. These are then exactly the pages that bbolt could overwrite
// in tx, so a crash is harmless. Committing tx syncs the file.
func ClearFreePages(tx *bbolt.Tx, file *os.File, first, end int) (more bool, err error) {
	size := tx.DB().Info().PageSize
	content, zeros := make([]byte, size), make([]byte, size)
	for id := first; id < end; id++ {
		page, err := tx.Page(id)
		if page == nil {
			return false, err
		}
		if page.Type != "free" {
			continue
		}
		offset := int64(id) * int64(size)
		_, err = file.ReadAt(content, offset)
		if err == nil && !bytes.Equal(content, zeros) {
			_, err = file.WriteAt(zeros, offset)
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}
