package proxy

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/metadata"

	"innkeeper/transport/centrifugo/pbstruct"
	"innkeeper/transport/centrifugo/settings"
)

const grpcService = "/centrifugal.centrifugo.proxy.CentrifugoProxy/"

type grpcBackend struct {
	proxy   *settings.Proxy
	target  string
	options []grpc.DialOption

	mu   sync.Mutex
	conn *grpc.ClientConn // nil until the first call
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
	reconnect := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 2 * time.Second}, MinConnectTimeout: 5 * time.Second}
	b := &grpcBackend{proxy: p, target: p.Endpoint, options: []grpc.DialOption{
		grpc.WithTransportCredentials(security), grpc.WithDefaultCallOptions(call...), grpc.WithConnectParams(reconnect),
	}}
	if address := strings.TrimPrefix(p.Endpoint, "grpc://"); !strings.Contains(address, ":/") {
		address, _, _ = strings.Cut(address, "/")
		b.target = "passthrough:///" + address
	}
	if o.Dial != nil && !strings.HasPrefix(b.target, "unix:") {
		b.options = append(b.options, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return o.Dial(ctx, "tcp", address)
		}))
	}
	return b, nil
}

func (b *grpcBackend) connection() (_ *grpc.ClientConn, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conn == nil {
		b.conn, err = grpc.NewClient(b.target, b.options...)
	}
	return b.conn, err
}

func (b *grpcBackend) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conn != nil {
		b.conn.Close()
		b.conn = nil
	}
}

func (b *grpcBackend) call(ctx context.Context, method string, h Headers, request, response any) error {
	conn, err := b.connection()
	if err != nil {
		return err
	}
	md := metadata.MD(h.forProxy(b.proxy, b.proxy.GRPC.StaticMetadata))
	if key := b.proxy.GRPC.CredentialsKey; key != "" {
		md.Set(key, b.proxy.GRPC.CredentialsValue)
	}
	return conn.Invoke(metadata.NewOutgoingContext(ctx, md), grpcService+method, request, response)
}
