package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"strings"
	"time"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/web/probe"
)

// deployment is the public address under test. After contact, only retries and census change.
type deployment struct {
	base      apiclient.Client
	origin    string // --origin
	quick     bool   // --quick
	anonymous *http.Client
	withKey   *http.Client // for probes only
	retries   *retrying

	census census

	protocols []string         // the key's own is first
	routes    map[string]route // by path
	entry     string           // the path on which the key was checked
	served    appRoutes

	seen probe.Echo // the first response
	ends            // of the connection of that response
}

// ends has the addresses of a connection.
type ends struct{ local, remote netip.AddrPort }

func newDeployment(base apiclient.Client) *deployment {
	transport := base.Transport()
	transport.DisableKeepAlives = true // a proxy may end a whole HTTP/2 connection because of one oversized request
	retries := &retrying{next: transport}
	return &deployment{
		retries:   retries,
		base:      base,
		protocols: protocolsFor(base.Key),
		routes:    map[string]route{},
		anonymous: &http.Client{Transport: marking{retries}, CheckRedirect: noRedirects},
		withKey:   &http.Client{Transport: authorizing{marking{retries}, base.Key}, CheckRedirect: noRedirects},
	}
}

func noRedirects(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// authorizing adds a key to requests, including WebSocket handshakes.
type authorizing struct {
	next http.RoundTripper
	key  string
}

func (a authorizing) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", probe.Authorization(a.key))
	return a.next.RoundTrip(r)
}

// marking adds a header to probes, by which a node recognizes one that has lost its query.
type marking struct{ next http.RoundTripper }

func (m marking) RoundTrip(r *http.Request) (*http.Response, error) {
	if probe.Asked(r) {
		r = r.Clone(r.Context())
		r.Header.Set(probe.Header, "1")
	}
	return m.next.RoundTrip(r)
}

// prefix returns the escaped path of the address, without a final slash. Users of Centrifugo know their address with the path of its
// WebSocket, which is not part of the prefix.
func (d *deployment) prefix() string {
	return strings.TrimSuffix(strings.TrimSuffix(d.base.EscapedPath(), "/"), usualPaths[centrifugo])
}

// request is sent below the address. Without a method, it is a POST if it has a body.
type request struct {
	method string
	target string // escaped path and query
	header http.Header
	body   string
}

func probeTarget(path, kind string) string { return path + "?" + probe.Parameter + "=" + kind }

// pathTo returns what follows the host in the URL of a target. Some targets come from the server. Without a leading slash, one such as
// "@other.example/" would become part of the host.
func (d *deployment) pathTo(target string) (string, error) {
	if !strings.HasPrefix(target, "/") {
		return "", errors.New("the server has named a path that does not start with a slash")
	}
	return d.prefix() + target, nil
}

func (d *deployment) send(ctx context.Context, with *http.Client, q request) (*http.Response, error) {
	method := http.MethodGet
	if q.body != "" {
		method = http.MethodPost
	}
	path, err := d.pathTo(q.target)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, cmp.Or(q.method, method), d.base.Scheme+"://"+d.base.Host+path, strings.NewReader(q.body))
	if err != nil {
		return nil, err
	}
	maps.Copy(r.Header, q.header)
	return with.Do(r)
}

// fetch returns a response with the beginning of its body.
func (d *deployment) fetch(ctx context.Context, with *http.Client, q request) (*http.Response, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	res, err := d.send(ctx, with, q)
	if err != nil {
		return nil, nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, 64<<10))
	return res, body, err
}

func (d *deployment) echo(ctx context.Context, q request) (seen probe.Echo, err error) {
	sent := time.Now()
	res, body, err := d.fetch(ctx, d.withKey, q)
	if err == nil {
		err = refusalOf(res, body)
	}
	if err == nil {
		err = json.Unmarshal(body, &seen)
	}
	if err == nil && seen.Node.TimeMs == 0 {
		err = errors.New("the response lacks the node's time; use the command of the same version as the node")
	}
	if err == nil {
		d.census.add(seen.Node, sent, time.Now())
	}
	return seen, err
}

// dial opens a WebSocket below the address.
func (d *deployment) dial(ctx context.Context, with *http.Client, target string) (*client.Conn, error) {
	path, err := d.pathTo(target)
	if err != nil {
		return nil, err
	}
	conn, err := client.Endpoint{HTTP: with, TLS: d.base.Scheme == "https"}.DialPath(ctx, d.base.Host, path)
	if rejection, ok := errors.AsType[*client.Rejection](err); ok {
		err = statusError(rejection.Status, rejection.Body)
	}
	return conn, err
}

// traced returns a context whose request records the ends of its connection.
func (e *ends) traced(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		e.local, _ = netip.ParseAddrPort(c.Conn.LocalAddr().String())
		e.remote, _ = netip.ParseAddrPort(c.Conn.RemoteAddr().String())
	}})
}
