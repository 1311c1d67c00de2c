package disk

import (
	"crypto/rand"
	"encoding/base32"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"innkeeper/actor/std/durable"
	"innkeeper/cluster/protocol"
	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/journal"
)

const (
	logFile  = "log.db"  // entries, terms and votes
	nodeFile = "node.id" // id of the node; its presence says that there must be a log
	lockFile = "lock"    // locked while a process has the dir open

	lockTimeout = time.Second // how long to wait for a process that is just ending
)

var (
	bucketLogs   = []byte("logs")
	bucketStable = []byte("stable")
	bucketMeta   = []byte("meta")
	keyNode      = []byte("node")
	keyFormat    = []byte("format")
)

const (
	dirFormat = 1
	// dirFormatDiscarded replaces dirFormat while KeyDiscarded is set. It keeps out older releases, which would vote with an empty log.
	dirFormatDiscarded = 2
	// dirFormatJournal replaces both while journalFile is in use. It keeps out older releases, which would miss the newest entries.
	dirFormatJournal = 3
)

// dir is a Disk in a directory: log.db, log.wal, snapshots/, node.id, manifest and lock.
type dir struct {
	path  string
	node  string
	newID string // the node id for a new log; "" draws one

	openJournal func(path string) (journal.File, error) // nil: journal.Open

	cluster atomic.Pointer[string] // id of the cluster; nil while unknown

	mu    sync.Mutex
	lock  *os.File  // guarded by mu; nil while closed
	db    *bbolt.DB // guarded by mu; nil while closed
	inUse bool      // guarded by mu; a session lasts
}

// OpenDir opens a data dir, making it if it is not there. It holds a lock until closed: a second process gets ErrInUse. Its
// files are for this user alone, as far as the file system has modes (Restrict).
// Damaged Raft state is discarded where that is safe: see DiscardDamaged.
// A dir whose restore has not ended is ErrRestoring. Other errors are TruncatedError, CorruptError or the operating system's.
func OpenDir(path string) (Disk, error) {
	if err := os.MkdirAll(path, privateDir); err != nil {
		return nil, fmt.Errorf("data dir: %w", err)
	}
	if interrupted(path) {
		return nil, fmt.Errorf("data dir %s: %w", path, ErrRestoring)
	}
	d := &dir{path: path}
	open := func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.open()
	}
	err := open()
	if IsDamage(err) {
		if err = DiscardDamaged(d, err); err == nil {
			err = open()
		}
	}
	if err != nil {
		return nil, err
	}
	return d, nil
}

// NewDir returns the disk in an existing directory, which its first session opens. A new log gets the given node ID.
func NewDir(path, node string) Disk { return &dir{path: path, newID: node} }

// IsNew says whether OpenDir would make a node where none is: path is not there, or holds neither log nor node id.
func IsNew(path string) bool {
	for _, name := range []string{logFile, nodeFile} {
		if _, err := os.Stat(filepath.Join(path, name)); !errors.Is(err, os.ErrNotExist) {
			return false // what is wrong with it, OpenDir says
		}
	}
	return true
}

func (d *dir) NodeID() string { return d.node }

func (d *dir) ClusterID() string {
	if id := d.cluster.Load(); id != nil {
		return *id
	}
	return ""
}

// Close closes the file and lets go of the lock.
func (d *dir) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.inUse || d.db == nil {
		return nil
	}
	return d.closeDB()
}

func (d *dir) closeDB() (err error) {
	if d.db != nil {
		err = guard(d.logPath(), d.db.Close)
	}
	if d.lock != nil {
		err = errors.Join(err, d.lock.Close())
	}
	d.db, d.lock = nil, nil
	return err
}

func (d *dir) logPath() string { return filepath.Join(d.path, logFile) }

func (d *dir) Start() (Session, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.inUse {
		return nil, fmt.Errorf("data dir %s: %w", d.path, errors.New("it is already open in this process"))
	}
	if d.db == nil {
		if err := d.open(); err != nil {
			return nil, err
		}
	}
	s, err := newDirSession(d)
	if err != nil {
		return nil, err
	}
	d.inUse = true
	return s, nil
}

// release ends a session.
func (d *dir) release() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.inUse = false
	if d.db == nil {
		return nil
	}
	return d.closeDB()
}

// open opens the file and makes sure that it is whole and belongs to the node of this dir. mu is held.
func (d *dir) open() (err error) {
	defer func() {
		if err != nil {
			d.closeDB()
		}
	}()
	if d.lock, err = lockDir(d.path); err != nil {
		return err
	}
	if err := finishReplacement(d.path); err != nil {
		return fmt.Errorf("data dir %s: finish repair: %w", d.path, err)
	}
	_ = Restrict(d.path) // where it fails, the node warns
	m := readManifest(d.path)
	known, err := readNodeFile(filepath.Join(d.path, nodeFile))
	emptied := IsDamage(err) && m.node != ""
	if emptied {
		known = m.node
	} else if err != nil {
		return err
	}
	// A missing or empty file is a new one to bbolt. A node that lost its log must not start as if it never voted.
	// Snapshots are as good a sign of it as its id is.
	old, err := hasSnapshots(d.path)
	if err != nil {
		return err
	}
	if err := checkLogFile(d.logPath(), known != "" || old); err != nil {
		return err
	}
	if err := guard(d.logPath(), d.openDB); err != nil {
		return err
	}
	if d.node == "" {
		d.node = known
	}
	err = guard(d.logPath(), func() error { return d.identify(known, m) })
	if err == nil && (emptied || known != d.node) {
		err = writeFileAtomic(d.path, nodeFile, []byte(d.node+"\n"))
	}
	return err
}

// lockDir locks the dir for this process. The lock goes with the file, so it cannot outlive the process. It is taken
// before anything is read: what another process is writing would look damaged.
func lockDir(path string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(path, lockFile), os.O_CREATE|os.O_RDWR, privateFile)
	if err != nil {
		return nil, fmt.Errorf("data dir: %w", err)
	}
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		locked, err := tryLock(f)
		if locked {
			return f, nil
		}
		if err != nil {
			f.Close()
			return nil, fmt.Errorf("data dir %s: lock: %w", path, err)
		}
		if time.Since(start) >= lockTimeout {
			f.Close()
			return nil, fmt.Errorf("data dir %s is %w: stop that process, or give this node its own data directory", path, ErrInUse)
		}
	}
}

func (d *dir) openDB() (err error) {
	var file *os.File
	defer func() {
		if d.db == nil && file != nil {
			// bbolt forgets both when it panics; the mapping it leaves behind would keep the lock.
			unlock(file)
			file.Close()
		}
	}()
	db, err := bbolt.Open(d.logPath(), privateFile, &bbolt.Options{
		Timeout: lockTimeout,
		OpenFile: func(name string, flag int, mode os.FileMode) (*os.File, error) {
			file, err = os.OpenFile(name, flag, mode)
			return file, err
		},
		NoFreelistSync: true, // found again by a scan on open; saves writing it with each entry
		FreelistType:   bbolt.FreelistMapType,
		NoStatistics:   true,
	})
	if errors.Is(err, berrors.ErrTimeout) {
		return fmt.Errorf("data dir %s is %w", d.path, ErrInUse)
	}
	if err != nil {
		if errors.Is(err, berrors.ErrInvalid) || errors.Is(err, berrors.ErrChecksum) || errors.Is(err, berrors.ErrVersionMismatch) {
			return &CorruptError{File: d.logPath(), Cause: err}
		}
		return fmt.Errorf("open %s: %w", d.logPath(), err)
	}
	d.db = db
	return nil
}

// identify reads the node's id from the file, or draws one for a new file.
func (d *dir) identify(known string, m manifest) error {
	return d.db.Update(func(tx *bbolt.Tx) error {
		first, _ := tx.Cursor().First()
		for _, name := range [][]byte{bucketLogs, bucketStable, bucketMeta} {
			if first != nil && tx.Bucket(name) == nil {
				return &CorruptError{File: d.logPath(), Cause: fmt.Errorf("bucket %q is missing", name)}
			}
			if _, err := tx.CreateBucketIfNotExists(name); err != nil {
				return err
			}
		}
		meta := tx.Bucket(bucketMeta)
		node := string(meta.Get(keyNode))
		switch {
		case node == "" && known != "":
			return &CorruptError{File: d.logPath(), Cause: fmt.Errorf("it is empty, but %s names node %s", nodeFile, known)}
		case node == "":
			if node = d.newID; node == "" {
				node = newNodeID()
				if err := enableJournal(d.path); err != nil {
					return err
				}
			}
			if err := meta.Put(keyNode, []byte(node)); err != nil {
				return err
			}
			if err := meta.Put(keyFormat, []byte{dirFormat}); err != nil {
				return err
			}
		case known != "" && node != known && node != m.node: // two of the three places that name the node outvote the third
			return &CorruptError{File: d.logPath(), Cause: fmt.Errorf("it belongs to node %s, but %s names %s", node, nodeFile, known)}
		}
		if f := meta.Get(keyFormat); len(f) != 1 || f[0] < dirFormat || f[0] > dirFormatJournal {
			return &CorruptError{File: d.logPath(), Cause: fmt.Errorf("unknown format %v", f)}
		}
		if node == m.node && m.writer <= protocol.LevelNewest {
			if err := correctStable(tx.Bucket(bucketStable), m); err != nil {
				return err
			}
		}
		d.node = node
		d.noteCluster(tx.Bucket(bucketStable).Get(KeyCluster))
		return nil
	})
}

// correctStable repairs values of the stable store, which has no checksums, from the manifest.
func correctStable(stable *bbolt.Bucket, m manifest) error {
	if fsm.DecodeLevelRow(stable.Get(KeyLevel)).Level > protocol.LevelNewest { // no version that ran here knew it; the log has the right one
		if err := stable.Delete(KeyLevel); err != nil {
			return err
		}
	}
	if m.cluster == "" || string(stable.Get(KeyCluster)) == m.cluster {
		return nil
	}
	return stable.Put(KeyCluster, []byte(m.cluster))
}

// noteCluster takes note of the cluster's id, as it is on the disk.
func (d *dir) noteCluster(id []byte) {
	if len(id) > 0 {
		d.cluster.Store(new(string(id)))
	}
}

func newNodeID() string {
	b := make([]byte, 10)
	rand.Read(b)
	return strings.ToLower(base32.StdEncoding.EncodeToString(b))
}

// readNodeFile returns "" where there is none.
func readNodeFile(path string) (string, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("data dir: %w", err)
	}
	id := strings.TrimSpace(string(b))
	if id == "" {
		return "", &CorruptError{File: path, Cause: errors.New("it is empty")}
	}
	return id, nil
}

// writeFileAtomic writes a file of a directory completely or not at all.
func writeFileAtomic(dir, name string, content []byte) error {
	path := filepath.Join(dir, name)
	f, err := os.OpenFile(path+".tmp", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, privateFile)
	if err != nil {
		return fmt.Errorf("data dir: %w", err)
	}
	_, err = f.Write(content)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(path+".tmp", path)
	}
	if err == nil {
		err = durable.SyncDir(dir)
	}
	if err != nil {
		return fmt.Errorf("data dir: %w", err)
	}
	return nil
}
