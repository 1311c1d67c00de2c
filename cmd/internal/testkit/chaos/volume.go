package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

const (
	volumeBytes = 256 << 20

	// The ioctls of fsfreeze(8).
	ioctlFreeze = 0xC0045877
	ioctlThaw   = 0xC0045878

	// guardName identifies the guard of a volume in its command line, so that tidy lets it finish.
	guardName = prefix + "thaw"
	// guardScript thaws and unmounts the file system at $1 when its standard input closes.
	guardScript = `read -r _; if mountpoint -q "$1"; then fsfreeze --unfreeze "$1" 2>/dev/null; umount --lazy "$1"; fi`
)

// volume is an ext4 file system on a loop device that belongs to one node. It can be frozen and filled without affecting the
// machine. A guard process thaws and unmounts it when this process ends, even by SIGKILL.
type volume struct {
	dir, image string
	root       *os.File // the mounted directory; freezing goes through this descriptor, so it cannot reach another file system
	guard      *exec.Cmd
	release    io.Closer // the guard's standard input
}

// volumesPossible returns why this machine cannot mount volumes, or nil.
func volumesPossible() error {
	if os.Geteuid() != 0 {
		return errors.New("not root")
	}
	for _, tool := range []string{"mkfs.ext4", "mount", "mountpoint", "fsfreeze", "losetup"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("%s is not installed", tool)
		}
	}
	return command("losetup", "--find")
}

// isGuard reports whether a process is the guard of a volume.
func isGuard(pid int) bool {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // a process that has ended is none
	return bytes.Contains(line, []byte(guardName))
}

// mountVolume creates a file system in a sparse file next to dir and mounts it at dir.
func mountVolume(dir string) (_ *volume, err error) {
	v := &volume{dir: dir, image: dir + ".img"}
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(v.image, nil, 0o600), os.Truncate(v.image, volumeBytes)); err != nil {
		return nil, err
	}
	if err := command("mkfs.ext4", "-q", "-m", "0", "-b", "4096", "-E", "lazy_journal_init=1", v.image); err != nil {
		return nil, err
	}
	v.guard = exec.Command("sh", "-c", guardScript, guardName, dir)
	v.guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must not end it
	if v.release, err = v.guard.StdinPipe(); err != nil {
		return nil, err
	}
	if err := v.guard.Start(); err != nil {
		return nil, err
	}
	if err := v.mount(); err != nil {
		return nil, errors.Join(err, v.close())
	}
	return v, nil
}

func (v *volume) mount() (err error) {
	if err := command("mount", "-o", "loop", v.image, v.dir); err != nil {
		return err
	}
	if v.root, err = os.Open(v.dir); err != nil {
		return err
	}
	var own, parent syscall.Stat_t
	if err := errors.Join(syscall.Fstat(int(v.root.Fd()), &own), syscall.Stat(filepath.Dir(v.dir), &parent)); err != nil {
		return err
	}
	if own.Dev == parent.Dev {
		return fmt.Errorf("%s is not a separate file system after mounting it", v.dir)
	}
	return os.Remove(filepath.Join(v.dir, "lost+found"))
}

// close thaws and unmounts the volume, which also releases its loop device.
func (v *volume) close() error {
	if v.root != nil {
		v.root.Close()
	}
	return errors.Join(v.release.Close(), v.guard.Wait(), os.Remove(v.image))
}

// freeze blocks every write to the volume until thaw.
func (v *volume) freeze() error { return v.ioctl("freeze", ioctlFreeze) }

func (v *volume) thaw() error { return v.ioctl("thaw", ioctlThaw) }

func (v *volume) ioctl(name string, request uintptr) error {
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, v.root.Fd(), request, 0); errno != 0 {
		return &os.PathError{Op: name, Path: v.dir, Err: errno}
	}
	return nil
}

// free returns the number of unused bytes.
func (v *volume) free() (int64, error) {
	var st syscall.Statfs_t
	err := syscall.Fstatfs(int(v.root.Fd()), &st)
	return int64(st.Bavail) * int64(st.Bsize), err
}

func (v *volume) ballast() string { return filepath.Join(v.dir, "ballast") }

// fill allocates a ballast file until at most leave bytes are free.
func (v *volume) fill(leave int64) error {
	f, err := os.Create(v.ballast())
	if err != nil {
		return err
	}
	defer f.Close()
	for size := int64(0); ; {
		free, err := v.free()
		if err != nil || free <= leave {
			return err
		}
		step := min(free-leave, 8<<20)
		if err := syscall.Fallocate(int(f.Fd()), 0, size, step); errors.Is(err, syscall.ENOSPC) {
			return nil
		} else if err != nil {
			return err
		}
		size += step
	}
}

// empty removes the ballast file.
func (v *volume) empty() error { return os.Remove(v.ballast()) }
