package control

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"innkeeper/transport/internal/queryparams"
	"innkeeper/transport/web/redact"
)

// Route declares one route of the admin listener. The access check, the audit log, the index and the filter of gateway nodes read this
// declaration, and never the path of a request.
type Route struct {
	Method  string // GET includes HEAD; "" passes every method to Handler, which must then refuse cross-origin changes itself
	Path    string // a pattern of http.ServeMux
	Role    Role   // required
	Traits  Traits
	Handler http.HandlerFunc // nil if this node's configuration disables the route
	Summary string           // GET / lists the routes that have one
	Query   string           // the names of its query parameters, separated by spaces; others are refused, unless the route is Public
}

// Traits are the ways in which a route differs from the default: only core nodes serve it, admin.anonymous applies to it, and the audit
// log records it as important unless its method is GET or HEAD.
type Traits uint

// The traits of a Route.
const (
	Gateway      Traits = 1 << iota // gateway nodes serve it too, because it needs no partition log
	Relayed                         // the parameter node passes it to another node
	Private                         // it is never anonymous, except for this machine with admin.anonymous: admin
	Metrics                         // admin.anonymous: metrics includes it
	Stream                          // it has no HEAD, and its response ends when the dashboard session does
	Unaudited                       // it changes nothing in the cluster, whatever its method
	Routine                         // programs call it for each customer or user, so the audit log keeps only the newest entries
	AuditedRead                     // its GET is audited, because the response holds secrets or messages
	AuditedStart                    // its GET is audited when the response begins, because the response may last for hours
	Coded                           // its errors have a code, as those of the control API do
	No405                           // other methods on its path get status 404 instead of 405
	AnyQuery                        // it does not refuse unknown query parameters, because other software adds its own
)

// Has reports whether the route has a trait.
func (r Route) Has(t Traits) bool { return r.Traits&t != 0 }

// Methods returns the methods that the route accepts.
func (r Route) Methods() []string {
	if r.Method == http.MethodGet && !r.Has(Stream) {
		return []string{http.MethodGet, http.MethodHead}
	}
	return []string{r.Method}
}

// resource holds the routes of one path.
type resource []Route

func (res resource) index(method string) int {
	return slices.IndexFunc(res, func(route Route) bool { return route.Method == "" || slices.Contains(route.Methods(), method) })
}

// ServeHTTP is called by the mux, which has set the path values, for requests that Find has matched.
func (res resource) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	res[res.index(r.Method)].Handler(w, r)
}

// Table holds all routes of the admin listener. A request that matches none of them reaches no handler.
type Table struct {
	Routes    []Route
	mux       http.ServeMux
	elsewhere http.HandlerFunc
}

// NewTable returns the table of some routes. On a gateway node, elsewhere answers in place of the routes without the trait Gateway. On a
// core node, it is nil.
func NewTable(routes []Route, elsewhere http.HandlerFunc) (*Table, error) {
	resources := map[string]resource{"/": nil}
	for _, route := range routes {
		if route.Role == 0 {
			return nil, fmt.Errorf("control: the route %s %s has no role", route.Method, route.Path)
		}
		if resources[route.Path].index(route.Method) >= 0 {
			return nil, fmt.Errorf("control: the route %s %s is declared twice", route.Method, route.Path)
		}
		resources[route.Path] = append(resources[route.Path], route)
	}
	t := &Table{Routes: routes, elsewhere: elsewhere}
	for path, res := range resources {
		t.mux.Handle(path, res)
	}
	return t, nil
}

// Find returns the route of a request. If this node serves none, it returns a route that refuses or redirects the request.
func (t *Table) Find(r *http.Request) Route {
	h, _ := t.mux.Handler(r)
	res, canonical := h.(resource)
	var nearest Route
	matched := res.index(r.Method)
	if len(res) > 0 {
		nearest = res[max(matched, 0)]
	}
	route := unmatched(r, nearest)
	switch {
	case t.elsewhere != nil && !nearest.Has(Gateway):
		route.Handler = t.elsewhere
		return route
	case matched >= 0 && nearest.Handler != nil:
		route = nearest
		route.Handler = route.knownQuery(t.mux.ServeHTTP)
	case !canonical:
		route.Handler = t.mux.ServeHTTP // it redirects
		return route
	case nearest.Handler == nil || nearest.Has(No405):
		route.Handler = route.notFound
	default:
		route.Handler = route.notAllowed(res)
	}
	if matched < 0 || nearest.Method != "" {
		route.Handler = route.sameOrigin(route.Handler)
	}
	return route
}

// knownQuery refuses unknown query parameters. If a misspelled filter were ignored, the request would read or delete more than was meant.
func (r Route) knownQuery(next http.HandlerFunc) http.HandlerFunc {
	if r.Role == Public || r.Has(AnyQuery) {
		return next
	}
	return func(w http.ResponseWriter, request *http.Request) {
		if err := queryparams.Check(request.URL, strings.Fields(r.Query)...); err != nil {
			r.refuse(w, http.StatusBadRequest, err.Error())
			return
		}
		next(w, request)
	}
}

// sameOrigin refuses cross-origin changes. Credentials are optional, so any page in an operator's browser could otherwise make them.
func (r Route) sameOrigin(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, request *http.Request) {
		if http.NewCrossOriginProtection().Check(request) != nil {
			r.refuse(w, http.StatusForbidden, "cross-origin requests that change state are not allowed")
			return
		}
		next(w, request)
	}
}

// reserved holds what requests without a route need before they are refused. A path that ends with a slash includes all
// paths below it.
var reserved = []Route{
	{Path: Prefix + "/", Role: Public, Traits: Coded},
	{Path: openAPIPath, Role: Viewer, Traits: Coded},
	{Path: "/backup/", Role: Admin},
	{Path: "/console/", Role: Admin, Traits: Private},
	{Path: "/debug/", Role: Operator},
}

// unmatched returns the role and traits of a request that no route serves. nearest is a route with the same path, if there is one.
func unmatched(r *http.Request, nearest Route) Route {
	route := Route{Role: Viewer, Traits: nearest.Traits & Private}
	if nearest.Role == Public || nearest.Role == Admin {
		route.Role = nearest.Role
	}
	for _, area := range reserved {
		if r.URL.Path == area.Path || strings.HasSuffix(area.Path, "/") && strings.HasPrefix(r.URL.Path, area.Path) {
			route.Role, route.Traits = area.Role, area.Traits
		}
	}
	if route.Role == Viewer && !reads(r) {
		route.Role = Operator
	}
	return route
}

func (r Route) notFound(w http.ResponseWriter, request *http.Request) {
	path, hint := request.URL.Path, "GET / lists"
	if r.Has(Coded) {
		path, hint = redact.KeyPath(path), openAPIPath+" describes"
	}
	r.refuse(w, http.StatusNotFound, path+" was not found; "+hint+" the routes")
}

func (r Route) notAllowed(res resource) http.HandlerFunc {
	return func(w http.ResponseWriter, request *http.Request) {
		var declared, accepted []string
		for _, route := range res {
			declared, accepted = append(declared, route.Method), append(accepted, route.Methods()...)
		}
		path, use, allow := request.URL.Path, declared[0], strings.Join(accepted, ", ")
		if r.Has(Coded) {
			allow = strings.Join(declared, ", ")
			path, use = redact.KeyPath(path), allow
		}
		message := fmt.Sprintf("method %s is not allowed on %s; use %s", request.Method, path, use)
		if request.Method == http.MethodPost && path == Prefix+"/apps" {
			message = "an app belongs to an account; create it with POST /v1/accounts/{account}/apps, such as /v1/accounts/default/apps"
		}
		w.Header().Set("Allow", allow)
		r.refuse(w, http.StatusMethodNotAllowed, message)
	}
}

func (r Route) refuse(w http.ResponseWriter, status int, message string) {
	e := &Error{Status: status, Message: message}
	if r.Has(Coded) {
		e.Code = status * 100
	}
	Refuse(w, e)
}
