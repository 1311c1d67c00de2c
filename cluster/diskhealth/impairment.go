package diskhealth

// problemMax bounds Impairment.Problem between nodes.
const problemMax = 200

// Impairment is a problem of a node other than its disk, such as repeated stalls of the process. The zero value is none.
type Impairment struct {
	// Problem completes the sentence "the node ...". Set it at the first signs: no node is cordoned for an impairment while half of
	// the members have a problem, because the cause is then the load on the cluster.
	Problem string
	// Handover asks for the node to be cordoned. The source applies its own hysteresis.
	Handover bool
	// Required, together with Handover, means that the node would fail under its share of the partitions. It is cordoned even if no
	// majority remains. The source must check that the other nodes can take its work.
	Required bool
}

// worstImpairment polls the sources, and prefers one that requires or asks for a handover.
func worstImpairment(sources []func() Impairment) (worst Impairment) {
	for _, source := range sources {
		if i := source(); i.Problem != "" && (!worst.Handover || i.Required) {
			worst = i
		}
	}
	worst.Problem = worst.Problem[:min(len(worst.Problem), problemMax)]
	return worst
}

// ImpairmentOf returns the problem for which any node has asked to hand over its work, or "", and whether that node is cordoned.
func (m *Monitor) ImpairmentOf(node string) (problem string, cordoned bool) {
	report, cordoned := m.reports.of(node)
	if report.impairment.Handover {
		problem = report.impairment.Problem
	}
	return problem, cordoned
}
