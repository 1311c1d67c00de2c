package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"innkeeper/cluster"
)

// nodeID resolves a node's name to its ID. It returns anything else unchanged, for the node to accept or refuse.
func (f operatorFlags) nodeID(w world, idOrName string) (string, error) {
	base, err := f.open(w, "admin", f.Admin)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), sideQueryTimeout)
	defer cancel()
	status, _ := get[cluster.Status](ctx, base, "/cluster") // the command's own request reports the error
	return findNode(status.Members, idOrName)
}

func findNode(members []cluster.MemberStatus, idOrName string) (string, error) {
	var ids []string
	for _, m := range members {
		if m.Node == idOrName {
			return m.Node, nil
		}
		if m.Name == idOrName && !slices.Contains(ids, m.Node) {
			ids = append(ids, m.Node)
		}
	}
	switch len(ids) {
	case 0:
		return idOrName, nil
	case 1:
		return ids[0], nil
	}
	return "", fmt.Errorf("%d nodes are named %q; use one of their IDs: %s", len(ids), idOrName, escaped(strings.Join(ids, ", ")))
}
