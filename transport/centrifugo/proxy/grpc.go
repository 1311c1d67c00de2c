package proxy

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/metadata"

	"innkeeper/transport/centrifugo/pbstruct"
	"innkeeper/transport/centrifugo/settings"
	"innkeeper/transport/egress"
)

const grpcService = "/centrifugal.centrifugo.proxy.CentrifugoProxy/"

type grpcBackend struct {
	proxy *settings.Proxy
	conns *egress.Renewer[*grpc.ClientConn]
}

func newGRPCBackend(p *settings.Proxy, o Options) (backend, error) {
	tlsConfig, err := p.GRPC.TLS.Config()
	if err != nil {
		return nil, fmt.Errorf("grpc.tls.%w", err)
	}
	security := insecure.NewCredentials()
	if tlsConfig != nil {
		security = credentials.NewTLS(tlsConfig)
	}
	call := []grpc.CallOption{grpc.ForceCodec(pbstruct.Codec{}), grpc.MaxCallRecvMsgSize(maxResponseSize)}
	if p.GRPC.Compression {
		call = append(call, grpc.UseCompressor(gzip.Name))
	}
	// The default backoff grows to two minutes, during which no client could connect although the backend is up again.
	reconnect := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 2 * time.Second}, MinConnectTimeout: egress.ConnectTimeout}
	target := grpcTarget(p.Endpoint)
	open := func(watch *egress.Watch) (*grpc.ClientConn, error) {
		options := []grpc.DialOption{
			grpc.WithTransportCredentials(security), grpc.WithDefaultCallOptions(call...), grpc.WithConnectParams(reconnect),
			grpc.WithIdleTimeout(egress.IdleTimeout),
		}
		if o.Dial != nil {
			options = append(options, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
				if strings.HasPrefix(target, "unix:") { // gRPC passes unix:PATH or unix://PATH
					return o.Dial(egress.UnixSocket(ctx), "unix", strings.TrimPrefix(strings.TrimPrefix(address, "unix:"), "//"))
				}
				return o.Dial(watch.Context(ctx), "tcp", address)
			}))
		}
		return grpc.NewClient(target, options...)
	}
	return &grpcBackend{p, egress.NewRenewer(open, func(conn *grpc.ClientConn) { conn.Close() })}, nil
}

// grpcTarget leaves the lookup of a host name to the node. The resolver of gRPC repeats a lookup only after a connection has failed.
func grpcTarget(endpoint string) string {
	if address, ok := strings.CutPrefix(endpoint, "dns:///"); ok {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address += ":443" // the default of that scheme
		}
		return "passthrough:///" + address
	}
	if address := strings.TrimPrefix(endpoint, "grpc://"); !strings.Contains(address, ":/") {
		address, _, _ = strings.Cut(address, "/")
		return "passthrough:///" + address
	}
	return endpoint
}

func (b *grpcBackend) release() { b.conns.Discard() }

func (b *grpcBackend) call(ctx context.Context, method string, h Headers, request, response any) error {
	call, err := b.conns.Begin()
	if err != nil {
		return err
	}
	md := metadata.MD(h.forProxy(b.proxy, b.proxy.GRPC.StaticMetadata))
	if key := b.proxy.GRPC.CredentialsKey; key != "" {
		md.Set(key, b.proxy.GRPC.CredentialsValue)
	}
	err = call.Client.Invoke(metadata.NewOutgoingContext(ctx, md), grpcService+method, request, response)
	switch {
	case err == nil:
		b.conns.End(call, egress.Answered)
	case egress.Expired(ctx) && call.Client.GetState() == connectivity.Ready: // a slow handshake is left to finish
		b.conns.End(call, egress.Silent)
	default:
		b.conns.End(call, egress.Inconclusive)
	}
	return err
}
