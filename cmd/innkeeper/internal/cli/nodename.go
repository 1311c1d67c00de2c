package cli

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
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

// postToMember requests an action on a node. It looks for a node of that name only if there is none with that ID.
func postToMember[T any](env terminal.Env, flags apiclient.OperatorFlags, query url.Values, idOrName, action string) (T, error) {
	got, err := post[T](env, flags, query, "cluster", "members", apiclient.Segment(idOrName), action)
	if said, ok := errors.AsType[*apiclient.Refusal](err); !ok || said.Status != http.StatusNotFound {
		return got, err
	}
	base, openErr := flags.Open(env)
	if openErr != nil {
		return got, openErr
	}
	ctx, cancel := context.WithTimeout(context.Background(), sideQueryTimeout)
	defer cancel()
	status, _ := apiclient.Get[cluster.Status](ctx, base, "/cluster") // without it, the refusal stands
	id, ambiguous := findNode(status.Members, idOrName)
	if ambiguous != nil || id == idOrName {
		return got, cmp.Or(ambiguous, err)
	}
	return post[T](env, flags, query, "cluster", "members", apiclient.Segment(id), action)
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
	return "", fmt.Errorf("%d nodes are named %q; use one of their IDs: %s", len(ids), idOrName, terminal.Escape(strings.Join(ids, ", ")))
}

// nodeName returns the name of a node, or "" if it is unknown.
func nodeName(s cluster.Status, id string) string {
	for _, m := range s.Members {
		if m.Node == id && m.Name != "" {
			return m.Name
		}
	}
	return ""
}

// describeNode returns a node's name, with its ID and further details in parentheses.
func describeNode(s cluster.Status, id string, details ...string) string {
	label := terminal.OrDash(id)
	if name := nodeName(s, id); name != "" {
		label, details = terminal.Printable(name), append([]string{id}, details...)
	}
	if len(details) == 0 {
		return label
	}
	return fmt.Sprintf("%s (%s)", label, strings.Join(details, ", "))
}

func nodeLabels(s cluster.Status, ids []string) string {
	labels := make([]string, len(ids))
	for i, id := range ids {
		labels[i] = describeNode(s, id)
	}
	return strings.Join(labels, ", ")
}
