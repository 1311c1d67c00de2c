package config

import (
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/kinds"
	"innkeeper/transport/dispatch/target/webhook"
	"innkeeper/transport/web/redact"
)

// Bounds of what a target can be sent at once.
const (
	maxLanes     = 256
	maxBatchSize = 1000
	maxLinger    = 10 * time.Second
)

// grpc says whether the target is a gRPC server.
func (t *Target) grpc() bool { return hasScheme(t.URL, "grpc", "grpcs") }

// encrypted says whether the target is spoken to over TLS.
func (t *Target) encrypted() bool {
	return kinds.Of(t.URL) != nil || hasScheme(t.URL, "https", "grpcs")
}

func hasScheme(text string, schemes ...string) bool {
	u, err := url.Parse(text)
	return err == nil && slices.Contains(schemes, u.Scheme)
}

// tlsSchemes maps the schemes of unencrypted brokers to their encrypted counterparts.
var tlsSchemes = map[string]string{"kafka": "kafkas", "nats": "natss", "amqp": "amqps"}

// tlsScheme returns the scheme that the target needs for TLS, or "" if it has no other.
func (t *Target) tlsScheme() string { return tlsSchemes[target.Scheme(t.URL)] }

func (base checker) target(at string, t *Target) {
	c := ruleChecker{base}
	c.url(at+".url", t)
	if t.Format != "" {
		c.oneOf(at+".format", t.Format, "innkeeper", "cloudevents", "centrifugo", "ably")
	}
	if t.grpc() && t.Mode == "batched" {
		c.bad(at+".mode", "batched applies only to HTTP, because a gRPC request has one entry per event; write single or plain")
	}
	c.headers(at, t)
	c.secrets(at, t)
	if d := t.Timeout; d != nil && (*d <= 0 || *d > dispatch.MaxTimeout) {
		c.bad(at+".timeout", "%v is out of range; it must be more than 0s and at most %v; a target that needs longer should answer first and do its work afterwards", *d, dispatch.MaxTimeout)
	}
	if n := t.Lanes; n != nil && (*n < 1 || *n > maxLanes) {
		c.bad(at+".lanes", "%d is out of range; it must be from 1 to %d concurrent requests", *n, maxLanes)
	}
	if n := t.BatchSize; n != nil && (*n < 1 || *n > maxBatchSize) {
		c.bad(at+".batch_size", "%d is out of range; it must be from 1 to %d events", *n, maxBatchSize)
	}
	if d := t.Linger; d != nil && (*d < 0 || *d > maxLinger) {
		c.bad(at+".linger", "%v is out of range; it must be from 0s to %v", *d, maxLinger)
	}
	c.tls(at, t)
}

var headerForm = regexp.MustCompile("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$")

func (c checker) headers(at string, t *Target) {
	for _, name := range slices.Sorted(maps.Keys(t.Headers)) {
		key, lower := fmt.Sprintf("%s.headers[%s]", at, name), strings.ToLower(name)
		switch {
		case !headerForm.MatchString(name):
			c.bad(key, "%q is not the name of a header; it must be letters, digits and dashes", name)
		case strings.HasPrefix(lower, "webhook-"):
			c.bad(key, "%q is set by Innkeeper; to sign requests, set secrets", name)
		case t.grpc() && (!grpcHeaderForm.MatchString(lower) || strings.HasPrefix(lower, "grpc-") || strings.HasSuffix(lower, "-bin") || slices.Contains(grpcReserved, lower)):
			c.bad(key, "%q cannot be sent over gRPC; it must be letters, digits, dashes and dots, and none of gRPC's own", name)
		}
		if strings.ContainsFunc(t.Headers[name], isControl) {
			c.bad(key, "contains a line break or another control character, which is not allowed in a header")
		} else if t.grpc() && strings.ContainsFunc(t.Headers[name], func(r rune) bool { return r > '~' }) {
			c.bad(key, "contains non-ASCII characters, which gRPC does not allow")
		}
	}
}

var (
	grpcHeaderForm = regexp.MustCompile("^[a-z0-9._-]+$")
	grpcReserved   = []string{"host", "content-type", "te", "user-agent"}
)

// secrets are never repeated.
func (c ruleChecker) secrets(at string, t *Target) {
	if t.grpc() && len(t.Secrets) > 0 {
		c.bad(at+".secrets", "sign HTTP requests only; over gRPC send a header, or use a client certificate (tls.cert_file)")
	}
	for i, text := range t.Secrets {
		if _, err := webhook.ParseSecret(text); err != nil {
			c.bad(fmt.Sprintf("%s.secrets[%d]", at, i), "%v; write whsec_ and at least 16 random bytes in base64, or generate a secret with: echo whsec_$(openssl rand -base64 24)", err)
		}
	}
}

func (c ruleChecker) url(at string, t *Target) {
	const example = "http://127.0.0.1:9000/events or grpc://127.0.0.1:9000"
	if t.URL == "" {
		c.bad(at, "is missing; it must be an address such as %s", example)
		return
	}
	u, err := url.Parse(t.URL)
	switch {
	case kinds.Of(t.URL) != nil: // see targetKind
	case err != nil:
		c.bad(at, "%q is not a URL; it must look like %s", redact.URL(t.URL), example)
	case !slices.Contains([]string{"http", "https", "grpc", "grpcs"}, u.Scheme):
		c.bad(at, "%q has the scheme %q; it must be http, https, grpc or grpcs, or one of %s", redact.URL(t.URL), u.Scheme, strings.Join(kinds.Schemes(), ", "))
	case u.Hostname() == "":
		c.bad(at, "%q names no host; it must look like %s", redact.URL(t.URL), example)
	case t.grpc() && u.Port() == "":
		c.bad(at, "%q names no port, and gRPC has no default port; it must look like grpc://127.0.0.1:9000", redact.URL(t.URL))
	case t.grpc() && (u.Path != "" || u.RawQuery != "" || u.User != nil):
		c.bad(at, "%q holds more than host and port, which is all that gRPC accepts; it must look like grpc://127.0.0.1:9000", redact.URL(t.URL))
	}
}
