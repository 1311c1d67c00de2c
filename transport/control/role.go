package control

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// Role is how much a client of the admin listener may do. Each includes those before it.
type Role int

// The zero Role may do nothing.
const (
	Viewer   Role = iota + 1 // reads all but secrets
	Operator                 // moves leadership, nodes and partitions, replays events, takes profiles, ends connections, blocks users, deletes stored messages
	Admin                    // changes apps, keys, rules and limits, and reads secrets and messages
)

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
)

// AnonymousNames are the values of admin.anonymous.
var AnonymousNames = []string{"viewer", "metrics", "none"}

// ParseAnonymous reads a value of admin.anonymous; "" is the default.
func ParseAnonymous(name string) (Anonymous, error) {
	if name == "" {
		return AnonymousViewer, nil
	}
	if i := slices.Index(AnonymousNames, name); i >= 0 {
		return Anonymous(i), nil
	}
	return 0, fmt.Errorf("%q is not known; it must be viewer, metrics or none", name)
}

// Where browsers begin to sign in at an identity provider, and where it sends them back.
const (
	SignOnPath   = "/sign-on"
	SignedOnPath = "/signed-on"
)

// AuditPath is where the audit log is read.
const AuditPath = "/audit"

// ConsolePath is the debug console. It shows messages, so it needs the same role as their backup.
const ConsolePath = "/console"

func isConsole(r *http.Request) bool {
	return r.URL.Path == ConsolePath || strings.HasPrefix(r.URL.Path, ConsolePath+"/")
}

// public reports whether a request needs no role: probes have no tokens, and the pages of the dashboard, among them the one to sign
// in, hold nothing of the cluster. The control API asks for the role of each operation itself.
func public(r *http.Request) bool {
	switch path := r.URL.Path; path {
	case "/healthz", "/readyz", "/dashboard", SessionPath, SignOnPath, SignedOnPath:
		return true
	default:
		return strings.HasPrefix(path, Prefix+"/") || strings.HasPrefix(path, "/dashboard/") && reads(r)
	}
}

// needed is the role for any other request on the admin listener.
func needed(r *http.Request) Role {
	switch path := r.URL.Path; {
	case path == "/backup", strings.HasPrefix(path, "/backup/"), isConsole(r):
		return Admin
	case !reads(r), strings.HasPrefix(path, "/debug/"):
		return Operator
	}
	return Viewer
}

// neededFor is the role for an operation of the control API. Keys, rules and exports hold secrets.
func neededFor(method, path string) Role {
	if strings.Contains(path, "/rules/{rule}/") { // attempts, parked events and tests show no secrets
		return Operator
	}
	if strings.HasSuffix(path, "/blocks/{user}") { // like ending a connection
		return Operator
	}
	if method != http.MethodGet || path == "/apps/{app}/export" || path == "/configuration/effective" || strings.Contains(path, "/keys") || strings.Contains(path, "/rules") {
		return Admin
	}
	return Viewer
}

func reads(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// open reports whether a request for which a Viewer is needed is answered without a token.
func (a Anonymous) open(r *http.Request) bool {
	switch r.URL.Path {
	case AuditPath:
		return false
	case "/metrics":
		return a <= AnonymousMetrics
	}
	return a == AnonymousViewer
}
