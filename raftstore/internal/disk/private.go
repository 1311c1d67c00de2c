package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// The log holds keys and signing secrets of the apps that were made at run time, so its files are for the node's user alone,
// whatever the umask is.
const (
	privateDir  = 0o700
	privateFile = 0o600
	notPrivate  = 0o077
)

// Restrict removes the access of other users to the files that a node keeps in a data directory. OpenDir does so as well, and
// opens a directory even where that fails, as on file systems without modes; the error is for a warning. The directory itself
// keeps the mode that its operator gave it, and so does everything else in it.
func Restrict(path string) error {
	if runtime.GOOS == "windows" { // files have no modes, and inherit the directory's access control list
		return nil
	}
	var errs []error
	for _, name := range []string{lockFile, logFile, journalFile, nodeFile, nodeFile + ".tmp", manifestFile} {
		errs = append(errs, restrict(filepath.Join(path, name)))
	}
	return errors.Join(append(errs, restrictTree(filepath.Join(path, snapshotDir)))...)
}

// restrictTree restricts a directory and all that is below it. Symbolic links below it are not followed.
func restrictTree(root string) error {
	if err := restrict(root); err != nil {
		return err
	}
	var errs []error
	err := filepath.WalkDir(root+string(filepath.Separator), func(path string, e fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			errs = append(errs, err)
		case e.IsDir() || e.Type().IsRegular():
			errs = append(errs, restrict(path))
		}
		return nil
	})
	return errors.Join(append(errs, err)...)
}

func restrict(path string) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Mode()&notPrivate == 0 {
		return nil
	}
	if err == nil {
		err = os.Chmod(path, info.Mode()&^notPrivate)
	}
	if err != nil {
		return err
	}
	// Some file systems accept a mode and disregard it.
	if info, err = os.Stat(path); err == nil && info.Mode()&notPrivate != 0 {
		return fmt.Errorf("the permissions of %s cannot be changed from %v", path, info.Mode().Perm())
	}
	return err
}
