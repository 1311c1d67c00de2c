package stored

import (
	"context"
	"errors"
	"fmt"
	"io"

	"innkeeper/archive"
	"innkeeper/archive/dump"
	"innkeeper/archive/remote"
	"innkeeper/channel"
	"innkeeper/cluster/ring"
)

// ErrNoneStored means that a backup is complete without messages. The command recognizes it by the text before the colon.
var ErrNoneStored = errors.New("no messages are stored: no namespace sets persist")

// backupWriter exports the messages of the whole cluster.
type backupWriter struct {
	*env
	eraser   *eraser
	catalog  *catalog
	client   *peerClient
	verifier *verifier
	guard    *damageGuard
}

// Backup gets ready to write the messages of all partitions, each as its owner has it. An error says why that is not possible now.
func (bw *backupWriter) Backup(ctx context.Context) (func(io.Writer) error, error) {
	s := bw.store.Load()
	if s == nil && bw.inUse() {
		return nil, errors.New("this node has not opened its message store; try again later, or use another node")
	}
	if s == nil {
		return nil, ErrNoneStored
	}
	walk, err := bw.walker(ctx, s)
	if err != nil {
		return nil, err
	}
	return func(to io.Writer) error {
		w, err := dump.NewWriter(to)
		if err != nil {
			return err
		}
		if err := walk(func(c ownedChannel) error { return bw.backUpChannel(ctx, s, w, c) }); err != nil {
			return err
		}
		bw.Logger.Info("message backup written", "channels", w.Channels, "publishes", w.Publishes)
		return w.Close()
	}, nil
}

// ownedChannel is a channel in the archive of its owner.
type ownedChannel struct {
	archive.ChannelUsage
	from           remote.Source
	withoutDeleted func(archive.Channel, archive.Serial, []byte) (archive.Entry, error)
}

type visitor func(ownedChannel) error

// walker checks that the owners of all partitions have complete copies, and returns a function that visits their channels.
func (bw *backupWriter) walker(ctx context.Context, s *archive.Store) (func(visitor) error, error) {
	table := bw.Cluster.Table()
	from := make([]remote.Source, len(table.Slots))
	for i, slot := range table.Slots {
		var err error
		at := place{table.Began, uint32(i)}
		if from[i], err = bw.ownerArchive(ctx, s, at, slot.Owner); err == nil {
			err = bw.verifier.awaitVerified(ctx, at, slot.Owner)
		}
		if err != nil {
			return nil, fmt.Errorf("the messages of partition %d cannot be read on node %s: %w; try again later", i, slot.Owner, err)
		}
	}
	return func(visit visitor) error {
		for i, source := range from {
			if err := bw.visitChannels(ctx, source, ring.First(uint32(i), len(from)), ring.Last(uint32(i), len(from)), visit); err != nil {
				return fmt.Errorf("partition %d: %w", i, err)
			}
			// The owner may have restarted, or have lost the partition and removed its copy, since the check.
			if verified, err := bw.verifier.isVerifiedOn(ctx, place{table.Began, uint32(i)}, table.Slots[i].Owner); !verified {
				return errors.Join(fmt.Errorf("partition %d: the copy on node %s changed while it was read; try again", i, table.Slots[i].Owner), err)
			}
		}
		return nil
	}, nil
}

// ownerArchive is where all messages of a partition are.
func (bw *backupWriter) ownerArchive(ctx context.Context, s *archive.Store, at place, owner string) (remote.Source, error) {
	switch owner {
	case bw.Node:
		if err := bw.guard.checkPartition(s, at); err != nil {
			return nil, err
		}
		bw.catalog.mu.RLock()
		defer bw.catalog.mu.RUnlock()
		if p := bw.catalog.parts[at]; p != nil && len(p.lacks) > 0 {
			return nil, errFetching
		}
		// Reading in pages keeps a slow download from holding files open, which would delay erasure.
		return remote.Archive{Ask: func(request []byte) ([]byte, error) { return remote.Serve(intactStore{bw.guard, s}, request) }}, nil
	case "":
		return nil, errors.New("it has no owner")
	}
	a, err := bw.client.ask(ctx, owner, question{at, forever})
	if err == nil && a.older != withNobody {
		err = errFetching
	}
	return bw.client.archiveOf(owner), err
}

func (bw *backupWriter) visitChannels(ctx context.Context, from remote.Source, first, last uint64, visit visitor) error {
	var channels []archive.ChannelUsage
	if err := from.Channels(first, last, archive.Channel{}, func(c archive.Channel, u archive.Usage) bool {
		channels = append(channels, archive.ChannelUsage{Channel: c, Usage: u})
		return ctx.Err() == nil
	}); err != nil {
		return err
	}
	withoutDeleted := bw.eraser.withoutDeleted()
	for _, c := range channels {
		if err := visit(ownedChannel{c, from, withoutDeleted}); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (bw *backupWriter) backUpChannel(ctx context.Context, s *archive.Store, w *dump.Writer, c ownedChannel) error {
	keep := c.Keep // of a namespace that lost persist, whose messages are there when it is back
	if now := bw.Persist(c.App, c.Name); now != (channel.Persist{}) {
		keep = bw.keepOnDisk(c.Channel, now)
	}
	if err := w.Channel(c.Channel, keep, c.Sent, c.Ahead); err != nil {
		return err
	}
	hidden, _, err := s.Hidden(c.Channel, c.Usage)
	if err != nil {
		return err
	}
	c.Hidden = hidden
	return c.read(ctx, func(e archive.Entry) error {
		e.Hidden, e.Interim = c.Hides(e.At), c.Interim.Contains(e.At)
		return w.Publish(e)
	})
}

// read yields the publishes that have not been deleted, oldest first.
func (c ownedChannel) read(ctx context.Context, yield func(archive.Entry) error) error {
	var failed error
	err := c.from.Read(c.Channel, archive.Range{}, func(at archive.Serial, data []byte) bool {
		e, err := c.withoutDeleted(c.Channel, at, data)
		if err == nil && e.Data != nil {
			err = yield(e)
		}
		failed = err
		return err == nil && ctx.Err() == nil
	})
	return errors.Join(err, failed, ctx.Err())
}
