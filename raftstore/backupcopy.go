package raftstore

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
)

// CopyBackup copies a backup and verifies its checksum on the way. It withholds the checksum of one that is not intact, so Restore
// refuses whatever was written before an error.
func CopyBackup(to io.Writer, from io.Reader) error {
	r := bufio.NewReaderSize(from, 64<<10)
	if magic, err := r.Peek(len(backupMagic)); string(magic) != backupMagic {
		if err == nil || err == io.EOF {
			err = errors.New("the file is not a backup, or was written by a newer version")
		}
		return err
	}
	sum := sha256.New()
	for {
		ahead, readErr := r.Peek(r.Size())
		body := ahead[:max(len(ahead)-sha256.Size, 0)]
		if _, err := io.MultiWriter(to, sum).Write(body); err != nil {
			return err
		}
		if readErr == io.EOF {
			if !bytes.Equal(ahead[len(body):], sum.Sum(nil)) {
				return errors.New("checksum mismatch: the file is damaged or incomplete")
			}
			_, err := to.Write(ahead[len(body):])
			return err
		}
		if readErr != nil {
			return readErr
		}
		r.Discard(len(body)) // they are buffered
	}
}
