// Package client serves Centrifugo's client protocol for one app, as a dialect of the gateway.
//
// An App routes requests to the transports. Each connection has a session, which is its gateway.Handler. Everything that a session
// does runs within Handler.Receive or Conn.Do, as a function of an exchange.
package client

import (
	"context"
	"log/slog"
	"net"
	"reflect"
	"sync/atomic"
	"time"

	"innkeeper/transport/auth/issuers"
	"innkeeper/transport/centrifugo/codes"
	"innkeeper/transport/centrifugo/proxy"
	"innkeeper/transport/centrifugo/settings"
	"innkeeper/transport/centrifugo/token"
	"innkeeper/transport/gateway"
)

// Config is the part of an App that never changes.
type Config struct {
	App     string
	Gateway *gateway.Gateway
	Version string                                                   // reported in connect results
	Now     func() time.Time                                         // the time for tokens; nil selects time.Now
	Dial    func(ctx context.Context, addr string) (net.Conn, error) // to JWKS endpoints
	Logger  *slog.Logger
	// Revoked returns codes.DisconnectExpired for a revoked token, another disconnect for a blocked user, or nil. channel is empty
	// unless the token is a subscription token. It must not block, and may be nil. It is called again for every connection after
	// Gateway.CredentialsChanged.
	Revoked func(user, tokenID string, issuedAt int64, channel string) *codes.Disconnect
}

// App serves the clients of one app.
type App struct {
	cfg    Config
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	keys   *token.RemoteKeys
	policy atomic.Pointer[policy]
	quota  quota
}

// policy is everything that a reload replaces.
type policy struct {
	permissions uint32 // counts the changes of the settings that decide who may subscribe

	settings           *settings.Settings
	proxies            *proxy.Set
	origins            settings.Origins
	connectionTokens   *token.Verifier
	subscriptionTokens *token.Verifier
	routes             map[string]route
}

// New returns an App, which the caller must close.
func New(c Config, s *settings.Settings, proxies *proxy.Set) (*App, error) {
	if c.Now == nil {
		c.Now = time.Now
	}
	a := &App{cfg: c, keys: token.NewRemoteKeys(issuers.Config{Dial: c.Dial, Logger: c.Logger})}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	a.quota.started = time.Now()
	if err := a.Update(s, proxies); err != nil {
		a.Close()
		return nil, err
	}
	return a, nil
}

// Update replaces the settings. Connections stay, and their next command uses the new settings. The next Gateway.CredentialsChanged
// ends the subscriptions that their namespace no longer allows.
func (a *App) Update(s *settings.Settings, proxies *proxy.Set) error {
	p, err := newPolicy(s, a.keys)
	if err != nil {
		return err
	}
	p.proxies, p.routes = proxies, routes(a, p)
	if old := a.policy.Load(); old != nil {
		protects := old.settings.Protected == nil && s.Protected != nil
		if p.permissions = old.permissions; protects || old.settings.Client.Insecure != s.Client.Insecure || !reflect.DeepEqual(old.settings.Channel, s.Channel) {
			p.permissions++
		}
	}
	a.policy.Store(p)
	return nil
}

func newPolicy(s *settings.Settings, keys *token.RemoteKeys) (p *policy, err error) {
	p = &policy{settings: s}
	if p.origins, err = settings.CompileOrigins(s.Client.AllowedOrigins); err != nil {
		return nil, err
	}
	if p.connectionTokens, p.subscriptionTokens, err = token.NewVerifiers(s, keys); err != nil {
		return nil, err
	}
	return p, nil
}

// Close cancels the app's calls to backends and stops fetching keys. Its clients are disconnected at their next command or at the next
// Gateway.CredentialsChanged.
func (a *App) Close() {
	a.cancel()
	a.keys.Close()
}

func (a *App) revoked(user string, t token.Identifier, channel string) *codes.Disconnect {
	if a.cfg.Revoked == nil {
		return nil
	}
	return a.cfg.Revoked(user, t.ID, t.IssuedAt, channel)
}
