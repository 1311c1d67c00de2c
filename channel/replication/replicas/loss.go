package replicas

import (
	"slices"

	"innkeeper/channel/replication"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables"
)

// Loss lists the partitions that have no in-sync replica on a surviving node.
type Loss struct {
	Partitions []int
	Holders    map[string]int // for each lost node, the number of those partitions that it has
}

// LossWith returns what is lost if only some nodes survive. rows are those of the table.
func LossWith(survivors []string, partitions ring.Table, rows []tables.Row) Loss {
	holders := map[string][]string{}
	for _, row := range rows {
		record, _ := replication.DecodeRecord(row.Value)
		holders[row.Key] = record.Nodes()
	}
	loss := Loss{Holders: map[string]int{}}
	for part, slot := range partitions.Slots {
		nodes := holders[keyOf(partitions.Began, uint32(part))]
		if len(nodes) == 0 && slot.Owner != "" { // no replica was recorded yet
			nodes = []string{slot.Owner}
		}
		if slices.ContainsFunc(nodes, func(node string) bool { return slices.Contains(survivors, node) }) {
			continue
		}
		loss.Partitions = append(loss.Partitions, part)
		for _, node := range nodes {
			loss.Holders[node]++
		}
	}
	return loss
}
