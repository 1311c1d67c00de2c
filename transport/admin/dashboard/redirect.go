package dashboard

import (
	"net/http"
	"net/url"
	"strings"
)

// Redirect sends a browser from a path of the admin API to another one, to, which begins with a slash. A proxy may serve the
// admin API below a prefix that it removes from requests, so the Location is relative, which http.Redirect and the redirects
// of http.ServeMux are not. Where the proxy tells the prefix, as Traefik does, the Location begins with it: a relative one
// goes wrong when the request was for the prefix without its last slash.
func Redirect(w http.ResponseWriter, r *http.Request, to string) {
	location := strings.Repeat("../", max(0, strings.Count(r.URL.Path, "/")-1)) + strings.TrimPrefix(to, "/")
	if prefix := r.Header.Get("X-Forwarded-Prefix"); isPath(prefix) {
		location = strings.TrimSuffix(prefix, "/") + to
	}
	w.Header().Add("Vary", "X-Forwarded-Prefix")
	w.Header().Set("Location", location)
	w.WriteHeader(http.StatusFound)
}

// SignIn sends browsers that may not read what the dashboard at prefix shows to the page on which they sign in.
func SignIn(prefix string, mayRead func(*http.Request) bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if page := strings.TrimPrefix(r.URL.Path, prefix); (page == "" || page == "index.html") && !mayRead(r) {
			w.Header().Set("Cache-Control", "no-store")
			Redirect(w, r, prefix+"sign-in.html")
			return
		}
		next.ServeHTTP(w, r)
	})
}

// isPath reports whether a prefix is a path on the same host. Browsers take two slashes, and backslashes, for the beginning
// of a host name.
func isPath(prefix string) bool {
	u, err := url.Parse(prefix)
	return err == nil && strings.HasPrefix(prefix, "/") && !strings.Contains(prefix, "//") && !strings.Contains(prefix, `\`) &&
		u.RawQuery == "" && u.Fragment == ""
}
