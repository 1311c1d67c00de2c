package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/rs/xid"

	"innkeeper/channel"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/terms"
	"innkeeper/transport/centrifugo/api"
	"innkeeper/transport/centrifugo/listeners"
	"innkeeper/transport/centrifugo/revocation"
	"innkeeper/transport/centrifugo/server"
	"innkeeper/transport/certs"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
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
		Starting:    func() *errcode.Error { return b.standing().Known() },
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

// bindCentrifugo opens the optional listeners of the server API and loads their certificates.
func (n *Node) bindCentrifugo(e *ears) error {
	bind := func(l *listeners.Listener, key, address string, files config.CentrifugoTLS) error {
		if address == "" {
			return nil
		}
		if files != (config.CentrifugoTLS{}) {
			set, err := files.Files().Load()
			if err != nil {
				return fmt.Errorf("%s_tls.%w", key, err)
			}
			l.Certs = certs.New(set, n.log.With("listener", key+"_listen"))
		}
		socket, err := n.net.Listen(address)
		if err != nil {
			return fmt.Errorf("%s_listen: cannot listen on %s: %w%s", key, address, err, listenRemedy(err))
		}
		l.Socket = socket
		return nil
	}
	c := n.cfg.Node.Centrifugo
	return errors.Join(bind(&e.centrifugoAPI, "node.centrifugo.api", c.APIListen, c.APITLS), bind(&e.centrifugoGRPC, "node.centrifugo.grpc", c.GRPCListen, c.GRPCTLS))
}

// serveCentrifugo serves the listeners of the server API until life ends.
func (b *boot) serveCentrifugo(life context.Context, e *ears) {
	if l := e.centrifugoAPI; l.Socket != nil {
		b.waiting.Go(func() { l.WatchCertificates(life) })
		b.listen(l.HTTP(), http.HandlerFunc(b.centrifugo.ServeInternal))
	}
	if l := e.centrifugoGRPC; l.Socket != nil {
		b.waiting.Go(func() { l.WatchCertificates(life) })
		b.waiting.Go(func() {
			if err := l.ServeGRPC(life, b.centrifugo.GRPCApp); err != nil {
				b.log.Error("gRPC server ended", "listen", l.Socket.Addr().String(), "err", err)
			}
		})
	}
}
