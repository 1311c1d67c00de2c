// Package attributes stores the attributes of members, such as their zones, as rows of the partition log.
//
// A row is written before the membership change that it belongs to, so a node that sees the member also sees its attributes. Older
// releases keep the rows without reading them, which means that using attributes does not prevent a rollback.
package attributes

import (
	"context"
	"encoding/json"
	"strings"
	"sync/atomic"

	"innkeeper/cluster"
	"innkeeper/cluster/tables"
	"innkeeper/cluster/topology"
	"innkeeper/cmd/node/config"
)

// Table has one row for each member with attributes. The key is the node ID, and the value is cluster.Attributes as JSON.
const Table = "member-attributes"

// Of returns the attributes that a configuration declares. Names of failure domains are not case-sensitive.
func Of(cfg *config.Config) cluster.Attributes {
	a := cluster.Attributes{
		Region: strings.ToLower(cfg.Node.Region), Zone: strings.ToLower(cfg.Node.Zone), PreferredRegion: strings.ToLower(cfg.Cluster.PreferredRegion),
	}
	if topology.Level(cfg.Cluster.Survive) == topology.Region { // the default stays empty, like that of a node without attributes
		a.Survive = topology.Region
	}
	return a
}

// Store reads and writes the table. The zero value is ready, and it is safe for concurrent use.
type Store struct {
	cached atomic.Pointer[snapshot]
}

type snapshot struct {
	viewVersion uint64
	byNode      map[string]cluster.Attributes
}

// Fill sets the attributes of a view's members. It reads the table once per version of the view.
func (s *Store) Fill(log tables.Log, view *cluster.View) {
	known := s.cached.Load()
	if known == nil || known.viewVersion != view.Version {
		known = &snapshot{view.Version, read(log)}
		s.cached.Store(known)
	}
	for i := range view.Members {
		view.Members[i].Attributes = known.byNode[view.Members[i].Node]
	}
}

// read returns all rows. One that cannot be decoded counts as empty, and the member's next renewal replaces it.
func read(log tables.Log) map[string]cluster.Attributes {
	rows, _ := log.Rows(Table)
	byNode := make(map[string]cluster.Attributes, len(rows))
	for _, row := range rows {
		var a cluster.Attributes
		if json.Unmarshal(row.Value, &a) != nil {
			a = cluster.Attributes{}
		}
		byNode[row.Key] = a
	}
	return byNode
}

// Prepare writes the rows that a change of the view needs, and deletes those of nodes that are no longer members. The leader calls it
// before it commits the change.
func Prepare(ctx context.Context, log tables.Log, view *cluster.View, change cluster.MembershipChange) error {
	if len(change.Members) == 0 {
		return nil
	}
	stored := read(log)
	written := false
	for _, m := range change.Members {
		was := stored[m.Node]
		delete(stored, m.Node)
		if m.State == cluster.Dead || m.Attributes == was {
			continue
		}
		value, err := json.Marshal(m.Attributes)
		if err == nil {
			_, err = log.Put(ctx, tables.Put{Table: Table, Key: m.Node, Value: value})
		}
		if err != nil {
			return err
		}
		written = true
	}
	if !written {
		return nil // a failover does not wait for the cleanup
	}
	for node := range stored {
		if _, member := view.Member(node); !member {
			if _, err := log.Delete(ctx, Table, node); err != nil {
				return err
			}
		}
	}
	return nil
}

// Regions returns the region of each member that has one and is not dead, by the key that the function derives from the member.
func Regions[K comparable](view *cluster.View, key func(cluster.Member) K) map[K]string {
	regions := map[K]string{}
	for _, m := range view.Members {
		if m.State != cluster.Dead && m.Attributes.Region != "" {
			regions[key(m)] = m.Attributes.Region
		}
	}
	return regions
}
