package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"github.com/rs/xid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"innkeeper/channel"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/terms"
	"innkeeper/transport/centrifugo/api"
	"innkeeper/transport/centrifugo/revocation"
	"innkeeper/transport/centrifugo/server"
	"innkeeper/transport/certs"
	"innkeeper/transport/gateway"
	"innkeeper/transport/limits/resources"
	"innkeeper/transport/standing"
)

// centrifugoDialect holds the parts of a boot that serve Centrifugo apps.
type centrifugoDialect struct {
	*server.Server
	revocations  *revocation.List
	countRequest func(app string, failed, limited bool) // set before any listener is served
}

func (b *boot) newCentrifugo() centrifugoDialect {
	revocations := revocation.New(revocation.Config{Log: partitionLog{b.store}, Spread: b.spread, Now: b.clock.Now})
	return centrifugoDialect{revocations: revocations, Server: server.New(server.Config{
		Gateway: func() *gateway.Gateway { return b.gateway }, Revocations: revocations, Nodes: b.centrifugoNodes,
		CountRequest: func(app string, failed, limited bool) { b.centrifugo.countRequest(app, failed, limited) },
		Unavailable: func() string {
			if b.stopping.Load() {
				return "this node is stopping; use another one"
			}
			return b.stale()
		},
		InternalAPI: b.node.cfg.Node.Centrifugo.APIListen != "",
		Version:     b.node.release(), Now: b.clock.Now, Dial: b.node.net.Dial, Logger: b.log,
	})}
}

func (d *centrifugoDialect) apply(apps []terms.DialectApp) {
	var definitions []server.Definition
	for _, app := range apps {
		if app.Centrifugo != nil {
			definitions = append(definitions, server.Definition{ID: app.ID, Section: app.Centrifugo, Disabled: app.Disabled || app.Deleting})
		}
	}
	d.Apply(definitions)
}

// over adds the history and presence options of Centrifugo namespaces to the settings of channels.
func (d *centrifugoDialect) over(native channelSettings, cfg *config.Config) channelSettings {
	general := channel.Settings{VacateDelay: cfg.StateEvents.VacatedDelay, MembersMax: cfg.Channels.PresenceMembers}
	return func(app, name string) channel.Settings {
		return d.ChannelSettings(app, name, native(app, name), general)
	}
}

// before serves the requests of Centrifugo apps, and passes all others to next.
func (d *centrifugoDialect) before(next http.Handler, guard *resources.Guard, fail resources.Fail, stands func() standing.Standing) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		starting := stands().Known() // before routing: apps that were configured at run time appear only once the log is read
		switch h, connects := d.Route(r); {
		case h == nil && starting != nil && server.HasDefaultPath(r):
			fail(w, r, starting)
		case h == nil:
			next.ServeHTTP(w, r)
		case connects:
			guard.Clients(h, fail)(w, r)
		default:
			guard.Bodies(h, fail)(w, r)
		}
	})
}

func (d *centrifugoDialect) connects(r *http.Request) bool {
	_, connects := d.Route(r)
	return connects
}

// centrifugoNodes describes the members. Their counts cover all apps, so they are omitted if the cluster has several.
func (b *boot) centrifugoNodes(ctx context.Context) (nodes []api.Node) {
	onlyApp := len(b.authority.IDs()) == 1
	for _, m := range b.overview.Summary(ctx).Members {
		if m.Figures == nil {
			continue
		}
		node := api.Node{UID: m.Node, Name: cmp.Or(m.Name, m.Node), Version: m.Version}
		if boot, err := xid.FromString(m.Boot); err == nil {
			node.Uptime = uint32(max(0, b.clock.Now().Sub(boot.Time()).Seconds()))
		}
		if onlyApp {
			node.NumClients, node.NumSubs, node.NumChannels = uint32(m.Figures.Connections), uint32(m.Figures.Attachments), uint32(m.Figures.Open)
		}
		nodes = append(nodes, node)
	}
	return nodes
}

// apiListener is an optional listener of Centrifugo's server API.
type apiListener struct {
	net.Listener // nil if it is not configured
	certs        *certs.Keeper
}

// bindCentrifugo opens the listeners of the server API and loads their certificates.
func (n *Node) bindCentrifugo(e *ears) error {
	c := n.cfg.Node.Centrifugo
	return errors.Join(
		e.centrifugoAPI.bind(n.net.Listen, "node.centrifugo.api", c.APIListen, c.APITLS, n.log),
		e.centrifugoGRPC.bind(n.net.Listen, "node.centrifugo.grpc", c.GRPCListen, c.GRPCTLS, n.log),
	)
}

func (l *apiListener) bind(listen func(string) (net.Listener, error), key, address string, files config.CentrifugoTLS, log *slog.Logger) error {
	if address == "" {
		return nil
	}
	if files != (config.CentrifugoTLS{}) {
		set, err := files.Files().Load()
		if err != nil {
			return fmt.Errorf("%s_tls.%w", key, err)
		}
		l.certs = certs.New(set, log.With("listener", key+"_listen"))
	}
	bound, err := listen(address)
	if err != nil {
		return fmt.Errorf("%s_listen: cannot listen on %s: %w%s", key, address, err, listenRemedy(err))
	}
	l.Listener = bound
	return nil
}

// tlsConfig returns the configuration for each new connection. It makes a client certificate mandatory if there are CAs for it.
func (l apiListener) tlsConfig(protocol string) func(*tls.ClientHelloInfo) (*tls.Config, error) {
	return func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		current, err := l.certs.Config(hello)
		if err != nil {
			return nil, err
		}
		c := current.Clone()
		if c.NextProtos = []string{protocol}; c.ClientCAs != nil {
			c.ClientAuth = tls.RequireAndVerifyClientCert
		}
		return c, nil
	}
}

// serveCentrifugo serves the listeners of the server API until life ends.
func (b *boot) serveCentrifugo(life context.Context, e *ears) {
	if l := e.centrifugoAPI; l.Listener != nil {
		listener := l.Listener
		if l.certs != nil {
			listener = certs.Listen(listener, l.tlsConfig("http/1.1"))
			b.waiting.Go(func() { l.certs.Run(life) })
		}
		b.listen(listener, http.HandlerFunc(b.centrifugo.ServeInternal))
	}
	if l := e.centrifugoGRPC; l.Listener != nil {
		var options []grpc.ServerOption
		if l.certs != nil {
			options = append(options, grpc.Creds(credentials.NewTLS(&tls.Config{GetConfigForClient: l.tlsConfig("h2")})))
			b.waiting.Go(func() { l.certs.Run(life) })
		}
		s := api.NewGRPCServer(b.centrifugo.GRPCApp, options...)
		b.waiting.Go(func() {
			if err := s.Serve(l.Listener); err != nil && life.Err() == nil {
				b.log.Error("gRPC server ended", "listen", l.Addr().String(), "err", err)
			}
		})
		b.waiting.Go(func() { <-life.Done(); s.Stop() })
	}
}
