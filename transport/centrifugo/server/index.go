package server

import (
	"net"
	"strings"
)

// appIndex finds apps by ID, and by the host and path of a request. It is immutable.
type appIndex struct {
	byID map[string]*app
	// byHost has the apps by host pattern, and then by path prefix. A wildcard is stored without its asterisk, and "" matches every host.
	byHost map[string]map[string]*app
	// These bound the lookups for a request.
	longestHost, longestPrefix int
}

func newAppIndex(apps map[string]*app) *appIndex {
	x := &appIndex{byID: apps, byHost: map[string]map[string]*app{}}
	for _, a := range apps {
		if len(a.settings.Hosts) == 0 {
			x.add("", a)
		}
		for _, pattern := range a.settings.Hosts {
			x.add(strings.TrimPrefix(pattern, "*"), a)
		}
	}
	return x
}

func (x *appIndex) add(host string, a *app) {
	prefix := a.settings.PathPrefix
	if x.byHost[host] == nil {
		x.byHost[host] = map[string]*app{}
	}
	// Ties are refused when apps are configured, but concurrent changes can produce one. All nodes then choose the same app.
	if other := x.byHost[host][prefix]; other == nil || a.ID < other.ID {
		x.byHost[host][prefix] = a
	}
	x.longestHost, x.longestPrefix = max(x.longestHost, len(host)), max(x.longestPrefix, len(prefix))
}

// find returns the app with the most specific host and, among those, the longest path prefix. rest is the path without that prefix.
func (x *appIndex) find(host, path string) (a *app, rest string) {
	if x.longestHost > 0 {
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		host = strings.TrimSuffix(strings.ToLower(host), ".")
		for i := max(0, len(host)-x.longestHost); i < len(host); i++ {
			if i > 0 && host[i] != '.' {
				continue
			}
			if a, rest = x.findPath(host[i:], path); a != nil {
				return a, rest
			}
		}
	}
	return x.findPath("", path)
}

func (x *appIndex) findPath(host, path string) (a *app, rest string) {
	byPrefix := x.byHost[host]
	for end := min(len(path), x.longestPrefix); end >= 0 && byPrefix != nil; end-- {
		if end < len(path) && path[end] != '/' {
			continue
		}
		if a = byPrefix[path[:end]]; a != nil {
			return a, path[end:]
		}
	}
	return nil, ""
}
