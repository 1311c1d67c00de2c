package gatewaynode

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// localPaths and localPrefixes are the admin routes that a gateway node serves. A route that is not listed is refused, because most of
// them would give wrong answers without the partition log, such as an empty backup.
var (
	localPaths    = []string{"/healthz", "/readyz", "/metrics", "/cluster", "/cluster/drain", "/connections"}
	localPrefixes = []string{"/connections/", "/debug/pprof"}
)

// Admin passes the requests that concern this node to next, and refuses the others with the admin addresses of the core nodes.
func Admin(next http.Handler, coreAddresses func() []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := r.URL.Path
		if slices.Contains(localPaths, path) || slices.ContainsFunc(localPrefixes, func(p string) bool { return strings.HasPrefix(path, p) }) {
			next.ServeHTTP(w, r)
			return
		}
		message := fmt.Sprintf("a gateway node does not serve %.100q; use the admin address of a core node", path)
		if addresses := coreAddresses(); len(addresses) > 0 {
			message += ": " + strings.Join(addresses, ", ")
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusNotFound)
		json.NewEncoder(w).Encode(map[string]any{"error": map[string]any{"message": message, "statusCode": http.StatusNotFound}})
	})
}
