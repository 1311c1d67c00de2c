package control

import (
	"fmt"
	"net/http"
	"slices"
)

// Role is how much a client of the admin listener may do. Each includes those before it.
type Role int

// The zero Role may do nothing.
const (
	Viewer   Role = iota + 1 // reads all but secrets
	Operator                 // moves leadership, nodes and partitions, replays events, takes profiles, ends connections, blocks users, deletes stored messages
	Admin                    // changes apps, keys, rules and limits, and reads secrets and messages
)

// Public is the role of routes that need no credentials, such as probes and the page on which operators sign in.
const Public Role = -1

// Roles are the names of roles in the configuration, the least one first.
var Roles = []string{"viewer", "operator", "admin"}

func (r Role) String() string {
	if r < Viewer || r > Admin {
		return "none"
	}
	return Roles[r-1]
}

// ParseRole reads the name of a role.
func ParseRole(name string) (Role, error) {
	if i := slices.Index(Roles, name); i >= 0 {
		return Role(i + 1), nil
	}
	return 0, fmt.Errorf("%q is not a role; it must be viewer, operator or admin", name)
}

// Anonymous is what clients may read without a token.
type Anonymous int

const (
	AnonymousViewer  Anonymous = iota // all that a Viewer may read, but for /v1 and /audit
	AnonymousMetrics                  // health and metrics
	AnonymousNone                     // health
	AnonymousAdmin                    // everything while no tokens are configured, and otherwise as AnonymousViewer
)

func (a Anonymous) views() bool { return a == AnonymousViewer || a == AnonymousAdmin }

// AnonymousNames are the values of admin.anonymous.
var AnonymousNames = []string{"viewer", "metrics", "none", "admin"}

// ParseAnonymous reads a value of admin.anonymous; "" is the default.
func ParseAnonymous(name string) (Anonymous, error) {
	if name == "" {
		return AnonymousMetrics, nil
	}
	if i := slices.Index(AnonymousNames, name); i >= 0 {
		return Anonymous(i), nil
	}
	return 0, fmt.Errorf("%q is not known; it must be none, metrics, viewer or admin", name)
}

// Where browsers begin to sign in at an identity provider, and where it sends them back.
const (
	SignOnPath   = "/sign-on"
	SignedOnPath = "/signed-on"
)

func reads(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }
