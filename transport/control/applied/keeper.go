package applied

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"innkeeper/cluster/tables"
)

const (
	// tries is how often a write is retried when others write the same row.
	tries = 10
	// again is the wait before a file is taken up again after the log took no write.
	again = time.Second
	// fileKept is how long the row of a node stays after the node was last there, and renewed how often it is written.
	fileKept = 90 * 24 * time.Hour
	renewed  = 24 * time.Hour
)

// Log is what a Keeper needs of the partition log.
type Log interface {
	Rows(table string) ([]tables.Row, uint64)
	Put(context.Context, tables.Put) (version uint64, err error)
	Swap(ctx context.Context, p tables.Put, was uint64, remove bool) (version uint64, err error)
	ReadIndex(context.Context) error
}

// File is the configuration file of this node.
type File struct {
	Digest string // of its apps; "" for a file without apps
	Apps   func() (json.RawMessage, error)
}

// Config is what a Keeper is made of.
type Config struct {
	Log     Log
	Node    string // id of this node
	Name    string // of this node, for people
	File    func() File
	Members func() []string // node ids of all members that are not dead
	// Older names a node that reads the log and not Table; "" if there is none.
	Older  func() string
	Spread func(ctx context.Context, table string, version uint64) error
	Logger *slog.Logger
}

// Keeper takes up the file of this node. It is safe for concurrent use.
type Keeper struct {
	Config
	look  chan struct{}
	first string // digest of the file at the start, which it is compared with until the log has one
	last  atomic.Pointer[State]
}

// New makes a Keeper.
func New(c Config) *Keeper {
	return &Keeper{Config: c, look: make(chan struct{}, 1), first: cmp.Or(c.File().Digest, noApps)}
}

// Look has Run look at the file and the log again.
func (k *Keeper) Look() {
	select {
	case k.look <- struct{}{}:
	default:
	}
}

// Run takes up the file, now and whenever Look is called, and warns when files of nodes differ. It returns when ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	renew := time.NewTicker(renewed)
	defer renew.Stop()
	retry := time.NewTimer(0)
	defer retry.Stop()
	written, differ := "", []string(nil)
	for {
		select {
		case <-ctx.Done():
			return
		case <-renew.C:
			written = ""
		case <-k.look:
		case <-retry.C:
		}
		file := k.File()
		note := cmp.Or(file.Digest, noApps)
		if note != written {
			err := k.takeUp(ctx, file)
			if errors.Is(err, tables.ErrInvalid) {
				k.Logger.Error("the apps of this node's file are too many for the partition log; only this node has them", "err", err)
				err = nil
			} else if err != nil {
				k.Logger.Debug("the configuration file is not taken up yet", "err", err)
				retry.Reset(again)
				continue
			}
			written = note
		}
		differ = k.warn(differ)
	}
}

// takeUp applies the apps of the file if it has changed, and notes which file it was.
func (k *Keeper) takeUp(ctx context.Context, file File) error {
	for range tries {
		s, err := k.state(ctx)
		if err != nil {
			return err
		}
		if s.decide(k.Node, file.Digest, k.Members(), k.Older()) {
			apps, err := file.Apps()
			if err != nil {
				return err
			}
			err = k.write(ctx, s, Apps{Digest: file.Digest, By: "the file of node " + k.Name, Apps: apps})
			if errors.Is(err, tables.ErrExists) {
				continue
			}
			if err != nil {
				return err
			}
		}
		_, err = k.Log.Put(ctx, tables.Put{Table: Table, Key: keyFile + k.Node, Value: []byte(cmp.Or(file.Digest, noApps)), ExpireMs: time.Now().Add(fileKept).UnixMilli()})
		return err
	}
	return errors.New("others change the apps all the time")
}

// Apply puts apps in force on all nodes, and returns when they are.
func (k *Keeper) Apply(ctx context.Context, apps Apps) error {
	for range tries {
		s, err := k.state(ctx)
		if err != nil {
			return err
		}
		if err := k.write(ctx, s, apps); !errors.Is(err, tables.ErrExists) {
			return err
		}
	}
	return errors.New("others change the apps all the time; try again")
}

// state is what the log holds as of the call, not only what has reached this node.
func (k *Keeper) state(ctx context.Context) (State, error) {
	if err := k.Log.ReadIndex(ctx); err != nil {
		return State{}, err
	}
	return k.State()
}

// State is what this node's replica of the log holds. Every open dashboard has it asked for each second.
func (k *Keeper) State() (State, error) {
	rows, _ := k.Log.Rows(Table)
	s, err := read(rows, k.last.Load())
	if err != nil {
		return s, err
	}
	if s.Apps != nil {
		k.last.Store(&State{Apps: s.Apps, version: s.version})
	}
	if s.Files[k.Node] == "" {
		s.Files[k.Node] = k.first
	}
	return s, nil
}

// write replaces the row that s was read from. It is ErrExists if that has changed.
func (k *Keeper) write(ctx context.Context, s State, apps Apps) error {
	apps.TimeMs = time.Now().UnixMilli()
	value, err := apps.encode()
	if err != nil {
		return err
	}
	version, err := k.Log.Swap(ctx, tables.Put{Table: Table, Key: keyApps, Value: value}, s.version, false)
	if err != nil {
		return err
	}
	return k.Spread(ctx, Table, version)
}

// warn logs which nodes have other apps in their files, unless it is those that it was told of, and returns them.
func (k *Keeper) warn(told []string) []string {
	s, err := k.State()
	if err != nil {
		k.Logger.Error("the configuration of the cluster cannot be read", "err", err)
		return told
	}
	differ := s.Differ(k.Members())
	switch {
	case slices.Equal(differ, told):
	case len(differ) == 0:
		k.Logger.Info("the configuration files of all running nodes have the same apps")
	case s.Apps == nil:
		k.Logger.Warn("configuration files have different apps, and each node goes by its own; apply one of them to all nodes with: innkeeper config apply FILE", "nodes", differ)
	case slices.Contains(differ, k.Node) && !slices.Contains(told, k.Node):
		k.Logger.Warn("the apps in this node's configuration file are not those in force; apply them with: innkeeper config apply FILE, or update the file", "in_force", s.Apps.By)
	}
	return differ
}
