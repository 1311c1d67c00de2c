package dashboard

import (
	"net/http"
	"path"
	"strings"
	"sync"
)

// customerPage is the entry page for customers. It shares the dashboard's scripts, which hold no data.
const customerPage = "account.html"

// customerPolicy lets any site embed the page. The page changes nothing and has no cookie, so a frame cannot be abused.
var customerPolicy = strings.Replace(policy, " frame-ancestors 'none';", "", 1)

// Customer returns the handler of the page on which a customer sees its usage, below a prefix that begins and ends with a slash.
func Customer(prefix string) http.Handler {
	files := sync.OnceValue(func() http.Handler { return New(prefix) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path+"/" == prefix:
			Redirect(w, r, prefix)
		case r.URL.Path == prefix:
			r = r.Clone(r.Context())
			r.URL.Path += customerPage
			files().ServeHTTP(embeddable{w}, r)
		case path.Ext(r.URL.Path) == ".html":
			http.Error(w, "file not found; the usage page is at "+prefix, http.StatusNotFound)
		default:
			files().ServeHTTP(w, r)
		}
	})
}

// embeddable replaces the headers that forbid frames.
type embeddable struct{ http.ResponseWriter }

func (e embeddable) WriteHeader(status int) {
	e.Header().Set("Content-Security-Policy", customerPolicy)
	e.Header().Set("Cross-Origin-Resource-Policy", "cross-origin")
	e.ResponseWriter.WriteHeader(status)
}
