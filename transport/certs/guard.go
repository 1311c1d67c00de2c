package certs

import (
	"io"
	"net/http"
	"slices"
)

const certificateMissing = `{"error":{"code":40101,"statusCode":401,"message":"no certificate: this listener requires a client certificate from a CA in node.admin_tls.client_ca_file; run commands with --client-cert and --client-key"}}` + "\n"

// Guard answers clients without a certificate with status 401 while there is a ClientCA, but for some paths. A client whose
// certificate is of another authority does not get beyond its handshake.
func (k *Keeper) Guard(next http.Handler, open ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if k.now.Load().clients == nil || r.TLS != nil && len(r.TLS.VerifiedChains) > 0 || slices.Contains(open, r.URL.Path) {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusUnauthorized)
		io.WriteString(w, certificateMissing)
	})
}
