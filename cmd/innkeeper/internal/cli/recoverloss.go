package cli

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"innkeeper/archive/stored"
	"innkeeper/channel/replication/replicas"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables"
	"innkeeper/raftstore"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/usagefiles"
)

// previewRecovery reads the directory of a stopped node, and describes what a recovery with it and the kept nodes loses.
func previewRecovery(dir string, keep []string) (found raftstore.Recovered, loss string, err error) {
	var partitions ring.Table
	var rows func(table string) []raftstore.Row
	found, err = raftstore.Recover(dir, raftstore.RecoverOptions{Keep: keep, DryRun: true, Inspect: func(p ring.Table, r func(string) []raftstore.Row) {
		partitions, rows = p, r
	}})
	if err != nil {
		return found, "", err
	}
	lost := []string{
		fmt.Sprintf("any events after seq %d, and changes to apps and keys, that only other nodes received", found.LastSeq),
		"the history of channels without persist",
	}
	if periods := absentUsage(dir, rows(meter.TableBlocks)); len(periods) > 0 {
		lost = append(lost, "unless a kept node has it, "+joinFirst(periods, 3, ", "))
	}
	advice := ""
	if _, err := os.Stat(filepath.Join(dir, "messages")); err == nil || len(rows(stored.TableInUse)) > 0 { // a stored log can lack the table
		var records []tables.Row
		for _, row := range rows(replicas.Name) {
			records = append(records, tables.Row{Key: row.Key, Value: row.Value})
		}
		advice = "Every partition has an in-sync replica of its stored messages on a surviving node.\n"
		if messages := replicas.LossWith(append([]string{found.NodeID}, keep...), partitions, records); len(messages.Partitions) > 0 {
			lost, advice = append(lost, describeLostPartitions(messages.Partitions, len(partitions.Slots))), describeHolders(messages.Holders)
		}
	}
	return found, "A recovery from this node loses:\n  " + strings.Join(lost, "\n  ") + "\n" + advice, nil
}

func describeLostPartitions(lost []int, total int) string {
	var numbers []string
	for _, part := range lost {
		numbers = append(numbers, strconv.Itoa(part))
	}
	return fmt.Sprintf("the stored messages of about %d%% of the channels, in %d of %d partitions: %s",
		max(100*len(lost)/total, 1), len(lost), total, joinFirst(numbers, 16, ", "))
}

func describeHolders(holders map[string]int) string {
	var text strings.Builder
	for _, node := range slices.Sorted(maps.Keys(holders)) {
		fmt.Fprintf(&text, "Node %s has %d of those partitions.\n", node, holders[node])
	}
	return text.String() + "If such a node's disk has survived, add the node to --keep. Otherwise, restoring a recent backup may lose less.\n"
}

// absentUsage describes the usage files to which the log refers, but which the directory lacks.
func absentUsage(dir string, blocks []raftstore.Row) (periods []string) {
	for _, row := range blocks {
		file, inline, err := meter.FileOf(meter.Stored{Key: row.Key, Value: row.Value})
		if err != nil || inline {
			continue
		}
		if _, err := os.Stat(filepath.Join(dir, usagefiles.DirName, file.Name())); err != nil {
			periods = append(periods, meter.DescribeBlock(row.Key, file))
		}
	}
	return periods
}
