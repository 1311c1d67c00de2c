package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// download writes a backup or an export to a temporary file beside the place where it belongs. The caller removes it.
func download(from io.Reader, what, path string) (file string, err error) {
	return writeTemporary(path, func(to io.Writer) error { return copyResponse(to, from, what) })
}

func copyResponse(to io.Writer, from io.Reader, what string) error {
	if _, err := io.Copy(to, from); err != nil {
		return fmt.Errorf("the %s was interrupted: %w", what, err)
	}
	return nil
}

// writeTemporary fills a temporary file beside path, and syncs it. The caller removes it.
func writeTemporary(path string, write func(io.Writer) error) (file string, err error) {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp") // readable by this user alone
	if err != nil {
		if e, ok := errors.AsType[*fs.PathError](err); ok { // it names the temporary file
			err = fmt.Errorf("%s cannot be written: %w", path, e.Err)
		}
		return "", err
	}
	if err := cmp.Or(write(f), f.Sync(), f.Close()); err != nil {
		os.Remove(f.Name())
		return "", err
	}
	return f.Name(), nil
}

// link is os.Link, but for tests: few systems that they run on have a file system without hard links.
var link = os.Link

// name gives a file its final name, and never replaces another file.
func name(from, to string) error {
	err := link(from, to) // refuses to overwrite, unlike a rename
	if err == nil || errors.Is(err, fs.ErrExist) {
		return err
	}
	// FAT and some network file systems have no hard links. There an empty file takes the name for the moment of the rename.
	f, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Close(), os.Rename(from, to)); err != nil {
		return errors.Join(err, os.Remove(to))
	}
	return nil
}
