package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"innkeeper/cluster"
)

// postToMember requests an action on a node. It looks for a node of that name only if there is none with that ID.
func postToMember[T any](w world, flags operatorFlags, query url.Values, idOrName, action string) (T, error) {
	got, err := post[T](w, flags, query, "cluster", "members", segment(idOrName), action)
	if said, ok := errors.AsType[*refusal](err); !ok || said.status != http.StatusNotFound {
		return got, err
	}
	base, openErr := flags.open(w, "admin", flags.Admin)
	if openErr != nil {
		return got, openErr
	}
	ctx, cancel := context.WithTimeout(context.Background(), sideQueryTimeout)
	defer cancel()
	status, _ := get[cluster.Status](ctx, base, "/cluster") // without it, the refusal stands
	id, ambiguous := findNode(status.Members, idOrName)
	if ambiguous != nil || id == idOrName {
		return got, cmp.Or(ambiguous, err)
	}
	return post[T](w, flags, query, "cluster", "members", segment(id), action)
}

// findNode resolves a node's name to its ID. It returns anything else unchanged.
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
