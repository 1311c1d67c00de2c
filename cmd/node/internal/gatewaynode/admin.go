package gatewaynode

import (
	"fmt"
	"net/http"
	"strings"

	"innkeeper/transport/control"
)

// RefuseAdmin answers the admin requests that a gateway node does not serve, with the admin addresses of the core nodes. Most routes
// would give wrong answers without the partition log, such as an empty backup.
func RefuseAdmin(coreAddresses func() []string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		message := fmt.Sprintf("a gateway node does not serve %.100q; use the admin address of a core node", r.URL.Path)
		if addresses := coreAddresses(); len(addresses) > 0 {
			message += ": " + strings.Join(addresses, ", ")
		}
		control.Refuse(w, &control.Error{Status: http.StatusNotFound, Code: 40400, Message: message})
	}
}
