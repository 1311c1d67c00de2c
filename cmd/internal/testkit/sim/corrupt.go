package sim

import (
	"os"
	"path"
	"slices"
	"time"

	"innkeeper/cmd/internal/testkit/damage"
)

// damagesLog reports whether a fault needs the partition log in real files.
func (s Schedule) damagesLog() bool {
	return slices.ContainsFunc(s, func(f Fault) bool { return f.File.Name != "" && !f.File.InMessageStore() })
}

// makeLogDir creates a directory for partition logs, in shared memory if possible, because a real fsync takes real time.
func makeLogDir() (string, error) {
	if dir, err := os.MkdirTemp("/dev/shm", "innkeeper-sim-"); err == nil {
		return dir, nil
	}
	return os.MkdirTemp("", "innkeeper-sim-")
}

// needsStop reports whether the damage is done while the node is down. The partition log is never damaged under a running node
// here: it is memory-mapped, so a bad page could crash the whole simulation. scripts/chaos covers that case.
func (f Fault) needsStop() bool { return f.Stopped || f.Name == Truncation || !f.File.InMessageStore() }

// corrupt flips bits in one file or truncates it.
func (s *Sim) corrupt(n *Node, f Fault) {
	apply := func() { s.corruptLog(n, f) }
	if f.File.InMessageStore() {
		apply = func() { s.corruptMessages(n, f) }
		if file, _ := n.largestFile(f.File); file == "" {
			// Pebble writes its first table when it replays the write-ahead log.
			s.killAndRestart([]*Node{n}, func() {})
			s.awaitRecovery(n)
			time.Sleep(replicateWait)
		}
	}
	if f.File.AfterStop {
		s.note("node %d stops gracefully", n.Index)
		n.Stop()
	}
	if f.needsStop() {
		s.killAndRestart([]*Node{n}, apply)
	} else {
		apply()
	}
	s.supervise(n, f.For)
}

func (s *Sim) corruptMessages(n *Node, f Fault) {
	file, size := n.largestFile(f.File)
	change, offset := n.files.FlipBit, int64(f.Share*float64(size))
	if f.Name == Truncation {
		change = n.files.Truncate
	}
	s.corruptFile(n, f, file, func() error { return change(file, offset) })
}

func (s *Sim) corruptLog(n *Node, f Fault) {
	file, change := f.File.Newest(n.dataDir), damage.FlipBits
	if f.Name == Truncation {
		change = damage.Truncate
	}
	s.corruptFile(n, f, file, func() error { return change(file, s.random(uint64(f.Share*1e9))) })
}

func (s *Sim) corruptFile(n *Node, f Fault, file string, change func() error) {
	if file == "" {
		s.note("node %d has no file %s to damage", n.Index, f.File.Pattern)
		return
	}
	s.note("node %d: %s of %s", n.Index, f.Name, file)
	if err := change(); err != nil {
		s.fail("cannot damage %s: %v", file, err)
	}
	s.damaged.Add(1)
}

// largestFile returns the largest nonempty file of a kind in the message store, or "".
func (n *Node) largestFile(kind damage.Kind) (file string, size int64) {
	pattern := path.Join(n.dataDir, kind.Pattern)
	sizes, _ := n.files.Sizes(path.Dir(pattern)) // a store that does not exist yet has no files
	for _, name := range sorted(sizes) {
		if ok, _ := path.Match(pattern, name); ok && sizes[name] > size {
			file, size = name, sizes[name]
		}
	}
	return file, size
}
