package recovery

import (
	"errors"
	"os"
	"path/filepath"

	"innkeeper/actor/std/durable"
	"innkeeper/raftstore"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/usagefiles"
)

// UsageExtractor takes the blocks of past usage out of a backup while it is read, so that only references stay in memory.
type UsageExtractor struct {
	Files   int
	Missing []string // describes the blocks that the backup lacks
}

// Value implements raftstore.Additions.Value. If dataDir is empty, it discards the blocks.
func (u *UsageExtractor) Value(dataDir, table string, row raftstore.Row) ([]byte, error) {
	if table != meter.TableBlocks {
		return row.Value, nil
	}
	file, inline, err := meter.FileOf(meter.Stored{Key: row.Key, Value: row.Value})
	if err != nil || !inline {
		u.Missing = append(u.Missing, meter.DescribeBlock(row.Key, file))
		return row.Value, nil
	}
	u.Files++
	if dataDir != "" {
		err = writeDurably(filepath.Join(dataDir, usagefiles.DirName, file.Name()), row.Value)
	}
	return file.Reference(), err
}

// Sync makes the names of the files durable.
func (u *UsageExtractor) Sync(dataDir string) error {
	if u.Files == 0 {
		return nil
	}
	return durable.SyncDir(filepath.Join(dataDir, usagefiles.DirName))
}

func writeDurably(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Sync(), f.Close())
}
