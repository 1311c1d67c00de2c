package proxy

import (
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"innkeeper/transport/centrifugo/settings"
)

// Headers are the headers of a connection that at least one proxy forwards. The zero value has none.
type Headers []header

type header struct {
	name     string // in lower case
	value    string
	emulated bool // sent in the connect command, so fully under the client's control
}

// retainedHeaders lists the names that any proxy forwards, in lower case.
type retainedHeaders struct{ handshake, emulated []string }

func (r *retainedHeaders) add(p *settings.Proxy) {
	r.handshake, r.emulated = appendNames(r.handshake, p.HTTPHeaders), appendNames(r.emulated, p.EmulatedHeaders)
}

func appendNames(list, names []string) []string {
	for _, name := range names {
		if !containsName(list, name) {
			list = append(list, strings.ToLower(name))
		}
	}
	return list
}

func containsName(list []string, name string) bool {
	return slices.ContainsFunc(list, func(s string) bool { return strings.EqualFold(s, name) })
}

// Capture returns the headers of a handshake that the connection must retain.
func (s *Set) Capture(r *http.Request) (h Headers) {
	for _, name := range s.retained.handshake {
		for _, value := range r.Header.Values(name) {
			h = append(h, header{name: name, value: strings.Clone(value)})
		}
	}
	return h
}

// WithEmulated adds the headers of a connect command. It drops values that are not valid in a header.
func (s *Set) WithEmulated(h Headers, emulated map[string]string) Headers {
	for name, value := range emulated {
		if containsName(s.retained.emulated, name) && httpguts.ValidHeaderFieldValue(value) {
			h = append(h, header{strings.ToLower(name), strings.Clone(value), true})
		}
	}
	return h
}

// forProxy returns the headers of a request to p, by lower-case name. Handshake headers override emulated ones, which override static ones.
func (h Headers) forProxy(p *settings.Proxy, static map[string]string) map[string][]string {
	out := make(map[string][]string, len(static)+len(h)+1)
	for _, f := range h {
		if !f.emulated && containsName(p.HTTPHeaders, f.name) {
			out[f.name] = append(out[f.name], f.value)
		}
	}
	for _, f := range h {
		if f.emulated && out[f.name] == nil && containsName(p.EmulatedHeaders, f.name) {
			out[f.name] = []string{f.value}
		}
	}
	for name, value := range static {
		if name = strings.ToLower(name); out[name] == nil {
			out[name] = []string{value}
		}
	}
	return out
}
