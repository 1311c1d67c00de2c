package stored

import (
	"context"
	"fmt"
	"strings"

	"innkeeper/archive"
	"innkeeper/channel/frame"
)

// Export yields an app's stored publishes, channel by channel and oldest first. A publish is valid only until yield returns.
func (bw *backupWriter) Export(ctx context.Context, app string, yield func(*frame.Delivery) error) error {
	return bw.walkApp(ctx, app, func(c ownedChannel) error {
		return c.read(ctx, func(e archive.Entry) error {
			m, err := frame.DecodeToGateway(e.Data)
			d, ok := m.(*frame.Delivery)
			if err != nil || !ok {
				return fmt.Errorf("a publish of channel %q cannot be decoded: %w", c.Name, frame.ErrFrame)
			}
			d.App, d.Name = c.App, c.Name
			return yield(d)
		})
	})
}

// Measure returns the number and the uncompressed size of an app's stored publishes. Replicas are not counted. It reads only the channels
// that a deletion concerns, because their owner may not have erased it yet.
func (bw *backupWriter) Measure(ctx context.Context, app string) (publishes, bytes int64, err error) {
	deletions := bw.eraser.logged()
	err = bw.walkApp(ctx, app, func(c ownedChannel) error {
		if len(deletionsOn(c.Channel, deletions)) > 0 {
			return c.read(ctx, func(e archive.Entry) error {
				publishes, bytes = publishes+1, bytes+int64(len(e.Data))
				return nil
			})
		}
		publishes, bytes = publishes+c.Count, bytes+c.Bytes
		return nil
	})
	return publishes, bytes, err
}

func (bw *backupWriter) walkApp(ctx context.Context, app string, visit visitor) error {
	s := bw.store.Load()
	if s == nil {
		return bw.confirmNoneStored()
	}
	walk, err := bw.walker(ctx, s)
	if err != nil {
		return err
	}
	return walk(func(c ownedChannel) error {
		if c.App != app {
			return nil
		}
		return visit(c)
	})
}

// confirmNoneStored fails if a live member has stored messages. This node may not have learned yet that it needs a store.
func (bw *backupWriter) confirmNoneStored() error {
	for _, node := range bw.Cluster.Nodes() {
		if node == bw.Node || !bw.Cluster.IsLive(node) {
			continue
		}
		err := bw.client.archiveOf(node).Channels(0, 0, archive.Channel{}, func(archive.Channel, archive.Usage) bool { return false })
		switch {
		case err == nil:
			return fmt.Errorf("node %s stores no messages; send the request to node %s", bw.Node, node)
		case !strings.Contains(err.Error(), errNoStore.Error()): // errors of other nodes arrive as text
			return fmt.Errorf("node %s: %w", node, err)
		}
	}
	return nil
}
