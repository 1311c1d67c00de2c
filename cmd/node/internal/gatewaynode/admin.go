package gatewaynode

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
)

// RefuseAdmin answers the admin requests that a gateway node does not serve, with the admin addresses of the core nodes. Most routes
// would give wrong answers without the partition log, such as an empty backup.
func RefuseAdmin(coreAddresses func() []string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		message := fmt.Sprintf("a gateway node does not serve %.100q; use the admin address of a core node", r.URL.Path)
		if addresses := coreAddresses(); len(addresses) > 0 {
			message += ": " + strings.Join(addresses, ", ")
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusNotFound)
		json.NewEncoder(w).Encode(map[string]any{
			"error": map[string]any{"message": message, "statusCode": http.StatusNotFound}, "message": message, "statusCode": http.StatusNotFound,
		})
	}
}
