package cluster

// ReplicationStatus counts partitions by their in-sync replicas, as the partition log records them. A replica that is assigned but still
// catching up does not count.
type ReplicationStatus struct {
	Wanted          int `json:"wanted"`           // replicas per partition; at most the number of other live core nodes
	UnderReplicated int `json:"under_replicated"` // partitions with fewer
	Unreplicated    int `json:"unreplicated"`     // partitions with none
}

// replicationStatus returns nil if the in-sync replicas are unknown, as they are on a gateway node.
func replicationStatus(view *View, cfg *Config) *ReplicationStatus {
	if cfg.InSync == nil || IsGateway(cfg.NodeID) {
		return nil
	}
	s := &ReplicationStatus{Wanted: max(0, min(cfg.Replicas, len(view.core().live())-1))}
	for part := range view.Table.Slots {
		replicas := max(0, len(cfg.InSync(uint32(part)))-1)
		if replicas < s.Wanted {
			s.UnderReplicated++
		}
		if replicas == 0 {
			s.Unreplicated++
		}
	}
	return s
}
