// Package proxy asks an app's backend to decide on client requests, using Centrifugo's proxy protocol over HTTP or gRPC.
//
// Calls block the calling goroutine for at most the proxy's timeout and share no queue, so a slow backend delays only the connections
// that wait for it. Every error is a *codes.Error or a *codes.Disconnect.
package proxy

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/transport/centrifugo/codes"
	"innkeeper/transport/centrifugo/grant"
	"innkeeper/transport/centrifugo/settings"
	"innkeeper/transport/web/redact"
)

const (
	// refreshRetry is how long a connection or subscription is extended when its refresh proxy fails.
	refreshRetry = time.Minute
	// logInterval is the minimum time between two logged failures of one app's proxies.
	logInterval = time.Second
)

// Options connect a Set to its node.
type Options struct {
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	Now    func() time.Time // default: time.Now
	Logger *slog.Logger     // default: discard
}

// Caller describes the connection on whose behalf a proxy is called.
type Caller struct {
	Client    string
	Transport string // such as websocket or uni_sse
	Protocol  string // json or protobuf
	User      string
	Meta      []byte
	Headers   Headers
}

// Set holds the proxies of one app. It is safe for concurrent use.
type Set struct {
	settings *settings.Settings
	options  Options
	backends map[*settings.Proxy]backend
	retained retainedHeaders
	loggedAt atomic.Int64

	mu      sync.Mutex
	calls   int
	retired bool
}

// backend sends requests to one endpoint.
type backend interface {
	call(ctx context.Context, method string, h Headers, request, response any) error
	// release closes connections. A later call opens new ones.
	release()
}

// New prepares the proxies that the settings use. It reads their TLS files, but connects only when a proxy is called.
func New(s *settings.Settings, o Options) (*Set, error) {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	set := &Set{settings: s, options: o, backends: map[*settings.Proxy]backend{}}
	for _, p := range inUse(s) {
		if set.backends[p] != nil {
			continue
		}
		open := newGRPCBackend
		if p.IsHTTP() {
			open = newHTTPBackend
		}
		b, err := open(p, o)
		if err != nil {
			return nil, fmt.Errorf("proxy %s: %w", redact.URL(p.Endpoint), err)
		}
		set.backends[p] = b
		set.retained.add(p)
	}
	return set, nil
}

func inUse(s *settings.Settings) (list []*settings.Proxy) {
	add := func(enabled bool, name string, preset *settings.Proxy) {
		if enabled {
			list = append(list, s.ProxyNamed(name, preset))
		}
	}
	add(s.Client.Proxy.Connect.Enabled, settings.DefaultProxy, &s.Client.Proxy.Connect.Proxy)
	add(s.Client.Proxy.Refresh.Enabled, settings.DefaultProxy, &s.Client.Proxy.Refresh.Proxy)
	for _, n := range append([]settings.Namespace{{ChannelOptions: s.Channel.WithoutNamespace}}, s.Channel.Namespaces...) {
		add(n.SubscribeProxyEnabled, n.SubscribeProxyName, &s.Channel.Proxy.Subscribe)
		add(n.PublishProxyEnabled, n.PublishProxyName, &s.Channel.Proxy.Publish)
		add(n.SubRefreshProxyEnabled, n.SubRefreshProxyName, &s.Channel.Proxy.SubRefresh)
	}
	for _, n := range append([]settings.RPCNamespace{{RPCOptions: s.RPC.WithoutNamespace}}, s.RPC.Namespaces...) {
		add(n.ProxyEnabled, n.ProxyName, &s.RPC.Proxy)
	}
	return list
}

// Close releases the connections to backends once no call is running. Calls that race with a reload therefore still succeed.
func (s *Set) Close() {
	s.mu.Lock()
	s.retired = true
	s.mu.Unlock()
	s.track(0)
}

// track counts running calls.
func (s *Set) track(delta int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.calls += delta; s.calls == 0 && s.retired {
		for _, b := range s.backends {
			b.release()
		}
	}
}

// ConnectRequest holds the fields of a client's connect command.
type ConnectRequest struct {
	Data          []byte
	Name, Version string
	Channels      []string
}

// Connect asks the connect proxy. The result is nil if the backend neither accepted nor refused the connection.
func (s *Set) Connect(ctx context.Context, c Caller, r ConnectRequest) (*grant.Connection, error) {
	p := &s.settings.Client.Proxy.Connect.Proxy
	request := connectRequest{origin: originOf(p, c), Name: r.Name, Version: r.Version, Channels: r.Channels}
	request.Data, request.B64Data = payload(p, r.Data)
	return call(ctx, s, p, "Connect", c, &request, (*converter).connect)
}

// Refresh asks the refresh proxy whether a connection may stay. If the backend fails, the connection is extended by a minute.
func (s *Set) Refresh(ctx context.Context, c Caller) (grant.Refresh, error) {
	p := &s.settings.Client.Proxy.Refresh.Proxy
	return s.refreshed(call(ctx, s, p, "Refresh", c, &refreshRequest{originOf(p, c), c.User, metaOf(p, c)}, (*converter).refresh))
}

// SubRefresh is Refresh for a subscription.
func (s *Set) SubRefresh(ctx context.Context, c Caller, o *settings.ChannelOptions, channel string) (grant.Refresh, error) {
	p := s.settings.ProxyNamed(o.SubRefreshProxyName, &s.settings.Channel.Proxy.SubRefresh)
	if p == nil || !o.SubRefreshProxyEnabled {
		return grant.Refresh{}, codes.NotAvailable
	}
	return s.refreshed(call(ctx, s, p, "SubRefresh", c, &subRefreshRequest{originOf(p, c), c.User, channel, metaOf(p, c)}, (*converter).subRefresh))
}

// refreshed returns the outcome of a refresh. Any answer of the backend other than a result means expiry.
func (s *Set) refreshed(r *grant.Refresh, err error) (grant.Refresh, error) {
	switch {
	case r != nil:
		return *r, nil
	case err == codes.Internal:
		return grant.Refresh{ExpireAt: s.options.Now().Add(refreshRetry).Unix()}, nil
	}
	return grant.Refresh{Expired: true}, nil
}

// Subscribe asks a namespace's subscribe proxy. An empty response allows the subscription.
func (s *Set) Subscribe(ctx context.Context, c Caller, o *settings.ChannelOptions, channel, token string, data []byte) (grant.Subscription, error) {
	p := s.settings.ProxyNamed(o.SubscribeProxyName, &s.settings.Channel.Proxy.Subscribe)
	if p == nil || !o.SubscribeProxyEnabled {
		return grant.Subscription{}, codes.NotAvailable
	}
	request := subscribeRequest{origin: originOf(p, c), User: c.User, Channel: channel, Token: token, Meta: metaOf(p, c)}
	request.Data, request.B64Data = payload(p, data)
	r, err := call(ctx, s, p, "Subscribe", c, &request, (*converter).subscribe)
	if r == nil {
		return grant.Subscription{}, err
	}
	return *r, nil
}

// Publish asks a namespace's publish proxy. Without an error, the result is not nil.
func (s *Set) Publish(ctx context.Context, c Caller, o *settings.ChannelOptions, channel string, data []byte) (*PublishResult, error) {
	p := s.settings.ProxyNamed(o.PublishProxyName, &s.settings.Channel.Proxy.Publish)
	if p == nil || !o.PublishProxyEnabled {
		return nil, codes.NotAvailable
	}
	request := publishRequest{origin: originOf(p, c), User: c.User, Channel: channel, Meta: metaOf(p, c)}
	request.Data, request.B64Data = payload(p, data)
	r, err := call(ctx, s, p, "Publish", c, &request, (*converter).publish)
	if err != nil {
		return nil, err
	}
	if r == nil {
		r = new(PublishResult)
	}
	if len(r.Data) == 0 {
		r.Data = data
	}
	return r, nil
}

// RPC answers a client's call, through the proxy of the method's namespace or as the built-in ping.
func (s *Set) RPC(ctx context.Context, c Caller, method string, data []byte) ([]byte, error) {
	rpc := &s.settings.RPC
	if rpc.Ping.Enabled && method == rpc.Ping.Method {
		return nil, nil
	}
	o, known := s.settings.RPCOptions(method)
	if !s.hasRPCProxy() && !rpc.Ping.Enabled {
		return nil, codes.NotAvailable
	}
	if !known || !s.hasRPCProxy() {
		return nil, codes.MethodNotFound
	}
	if !o.ProxyEnabled {
		return nil, codes.NotAvailable
	}
	p := s.settings.ProxyNamed(o.ProxyName, &rpc.Proxy)
	request := rpcRequest{origin: originOf(p, c), User: c.User, Method: method, Meta: metaOf(p, c)}
	request.Data, request.B64Data = payload(p, data)
	r, err := call(ctx, s, p, "RPC", c, &request, (*converter).rpc)
	if r == nil {
		return nil, err
	}
	return *r, nil
}

func (s *Set) hasRPCProxy() bool {
	for _, n := range s.settings.RPC.Namespaces {
		if n.ProxyEnabled {
			return true
		}
	}
	return s.settings.RPC.WithoutNamespace.ProxyEnabled
}

func originOf(p *settings.Proxy, c Caller) origin {
	if p.BinaryEncoding {
		return origin{c.Client, c.Transport, c.Protocol, "binary"}
	}
	return origin{c.Client, c.Transport, c.Protocol, "json"}
}

func payload(p *settings.Proxy, data []byte) (plain json.RawMessage, encoded string) {
	if p.BinaryEncoding {
		return nil, base64.StdEncoding.EncodeToString(data)
	}
	return data, ""
}

func metaOf(p *settings.Proxy, c Caller) json.RawMessage {
	if p.IncludeConnectionMeta {
		return c.Meta
	}
	return nil
}

// call returns the backend's result, which may be nil, or its refusal. It logs all other failures and returns codes.Internal for them.
func call[T, G any](ctx context.Context, s *Set, p *settings.Proxy, method string, c Caller, request any, convert func(*converter, *T) *G) (*G, error) {
	b := s.backends[p]
	if b == nil {
		return nil, codes.NotAvailable
	}
	s.track(1)
	defer s.track(-1)
	limited, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()

	var r response[T]
	err := b.call(limited, method, c.Headers, request, &r)
	if status, ok := errors.AsType[statusError](err); ok {
		if refusal := transform(p, int(status)); refusal != nil {
			return nil, refusal
		}
	}
	switch {
	case err != nil:
	case r.Disconnect != nil:
		return nil, &codes.Disconnect{Code: r.Disconnect.Code, Reason: r.Disconnect.Reason}
	case r.Error != nil:
		return nil, &codes.Error{Code: r.Error.Code, Message: r.Error.Message, Temporary: r.Error.Temporary}
	case r.Result == nil:
		return nil, nil
	default:
		var conv converter
		if result := convert(&conv, r.Result); conv.err == nil {
			return result, nil
		}
		err = conv.err
	}
	now, last := s.options.Now().UnixNano(), s.loggedAt.Load()
	if ctx.Err() == nil && time.Duration(now-last).Abs() >= logInterval && s.loggedAt.CompareAndSwap(last, now) {
		s.options.Logger.Warn("proxy request failed", "proxy", method, "endpoint", redact.URL(p.Endpoint), "client", c.Client, "err", err)
	}
	return nil, codes.Internal
}

// transform returns the refusal that status_to_code_transforms configures for an HTTP status, or nil.
func transform(p *settings.Proxy, status int) error {
	for _, t := range p.HTTP.StatusToCodeTransforms {
		switch {
		case t.StatusCode != status:
		case t.ToError.Code != 0:
			return new(codes.Error(t.ToError))
		default:
			return new(codes.Disconnect(t.ToDisconnect))
		}
	}
	return nil
}
