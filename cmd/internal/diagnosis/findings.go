package diagnosis

import (
	"cmp"
	"slices"

	"innkeeper/transport/admin"
)

// Findings lists the findings of all nodes, each once, with the most severe first.
func Findings(members []admin.Member) (list []admin.Finding) {
	index := map[string]int{}
	for _, m := range members {
		for _, f := range m.Findings {
			i, seen := index[f.String()]
			if !seen {
				i, list = len(list), append(list, f)
				index[f.String()] = i
			}
			list[i].Nodes = append(list[i].Nodes, cmp.Or(m.Name, m.Node))
		}
	}
	slices.SortStableFunc(list, func(x, y admin.Finding) int { return bySeverity(x.Severity, y.Severity) })
	return list
}
