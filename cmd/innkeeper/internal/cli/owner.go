package cli

import (
	"io/fs"
	"os"
)

// handOver gives what root has restored into a data directory to the owner of the directory: the user of the node, who could not open
// it else. It stays within the directory, where that user may have put links.
func handOver(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	uid, gid, ok := fileOwner(info)
	if !ok || os.Geteuid() != 0 || uid == 0 {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return fs.WalkDir(root.FS(), ".", func(path string, _ fs.DirEntry, err error) error {
		switch {
		case err != nil || path == ".":
			return err
		case path == "lost+found" || path == ".snapshot": // of the file system
			return fs.SkipDir
		}
		return root.Lchown(path, uid, gid)
	})
}
