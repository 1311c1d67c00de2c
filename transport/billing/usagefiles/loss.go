package usagefiles

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/meter"
)

// AcceptLoss replaces the blocks whose files are lost with gaps in the coverage, and describes them. others must list all other core
// members, including dead ones, because each has to confirm that it has no copy. It may be called concurrently with Run.
func (k *Keeper) AcceptLoss(ctx context.Context, others []string) (described []string, err error) {
	lost, err := k.confirmedLosses(ctx, others)
	if err != nil || len(lost) == 0 {
		return nil, err
	}
	var keys []string
	for _, b := range lost {
		keys, described = append(keys, b.key), append(described, meter.DescribeBlock(b.key, b.file))
	}
	// The clock may have been set back since the blocks were written.
	watermark, _ := k.c.Log.Row(meter.TableWatermark, meter.WatermarkKey)
	losses, err := meter.LossesOf(keys, max(k.c.Clock.Now().UnixMilli(), meter.DecodeWatermark(watermark.Value).FinalMs))
	if err != nil {
		return nil, err
	}
	if err := inParallel(losses, func(l meter.Loss) error { return coverage.RecordLoss(ctx, k.c.Log, l) }); err != nil {
		return nil, err
	}
	return described, inParallel(lost, func(b block) error {
		k.c.Logger.Warn("accepting the loss of a usage file", "contents", meter.DescribeBlock(b.key, b.file))
		_, err := k.c.Log.Delete(ctx, meter.TableBlocks, b.key)
		return err
	})
}

func (k *Keeper) confirmedLosses(ctx context.Context, others []string) (lost []block, _ error) {
	if k.files.complete.Load() {
		return nil, nil
	}
	for _, row := range k.rows(meter.TableBlocks) {
		file, inline, err := meter.FileOf(row)
		if err != nil || inline || k.files.has(file) {
			continue
		}
		exists, err := k.files.existsAnywhere(ctx, file, others)
		if err != nil {
			return nil, err
		}
		if !exists {
			lost = append(lost, block{key: row.Key, file: file})
		}
	}
	return lost, nil
}

// existsAnywhere reports whether this node or one of the others has an intact copy. It returns an error if that is uncertain.
func (f *Files) existsAnywhere(ctx context.Context, file meter.BlockFile, others []string) (bool, error) {
	switch _, err := f.readLocal(file); {
	case err == nil:
		return true, nil
	case errors.Is(err, fs.ErrPermission):
		return false, fmt.Errorf("%w; give the file to the node's user", err)
	}
	for _, node := range others {
		content, err := f.ask(ctx, node, append([]byte{requestContent}, file.Name()...))
		if err == nil && file.Holds(content) {
			return true, nil
		}
		// That error does not distinguish a missing file from an unreachable node.
		held, unreachable := f.heldBy(ctx, node, []block{{file: file}})
		if unreachable != nil || len(held) > 0 || errors.Is(err, context.DeadlineExceeded) {
			return false, fmt.Errorf("node %s does not answer, and may have the usage file %s; start it, or if its disk is lost, run: innkeeper cluster remove %[1]s", node, file.Name())
		}
	}
	return false, nil
}
