package apiclient

import (
	"cmp"
	"net/http"
	"net/netip"
	"net/url"

	"golang.org/x/net/http/httpproxy"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// proxyFunc selects the HTTP proxy for the requests of a command. Only HTTPS uses one, because a proxy can read the credentials in a plain
// request. Private addresses are always reached directly. So are the admin addresses that a node names for the other nodes: adminHost
// is the one that the user named, or "" for a client command.
func proxyFunc(env terminal.Env, adminHost string) func(*http.Request) (*url.URL, error) {
	fromEnvironment := (&httpproxy.Config{
		HTTPSProxy: cmp.Or(env.Variable("HTTPS_PROXY"), env.Variable("https_proxy")),
		NoProxy:    cmp.Or(env.Variable("NO_PROXY"), env.Variable("no_proxy")),
	}).ProxyFunc()
	return func(r *http.Request) (*url.URL, error) {
		ip, _ := netip.ParseAddr(r.URL.Hostname()) // the zero Addr for a host name
		if r.URL.Scheme != "https" || ip.IsPrivate() || ip.IsUnspecified() || adminHost != "" && r.URL.Host != adminHost {
			return nil, nil
		}
		return fromEnvironment(r.URL)
	}
}
