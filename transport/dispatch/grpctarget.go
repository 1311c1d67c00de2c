package dispatch

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	grpcbackoff "google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"innkeeper/transport/dispatch/target"
)

// notifyMethod is the call of Centrifugo's proxy service that state events go by.
const notifyMethod = "/centrifugal.centrifugo.proxy.CentrifugoProxy/NotifyChannelState"

// How long a broken connection waits before it is tried again, whether or not events wait: the lanes have their own
// backoff, and an attempt in between fails at once.
var reconnect = grpcbackoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second}

// grpcTarget calls a server that speaks Centrifugo's proxy protocol, all lanes over one connection.
type grpcTarget struct {
	rule     *Rule
	conns    *grpcConns
	metadata metadata.MD
}

func newGRPCTarget(c *Config, r *Rule) (*grpcTarget, error) {
	u, err := url.Parse(r.URL)
	if err != nil {
		return nil, err
	}
	creds := insecure.NewCredentials()
	if u.Scheme == "grpcs" {
		creds = credentials.NewTLS(r.TLS.Clone()) // nil is the system's roots
	}
	conns, err := newGRPCConns(func(unanswered *atomic.Int64) (*grpc.ClientConn, error) {
		dial := dialer(c.Dial, unanswered)
		return grpc.NewClient("passthrough:///"+u.Host,
			grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return dial(ctx, "tcp", addr) }),
			grpc.WithTransportCredentials(creds),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: dialTimeout}),
			grpc.WithDefaultCallOptions(grpc.ForceCodecV2(wireCodec{}), grpc.MaxCallRecvMsgSize(answerMax)),
			grpc.WithUserAgent(userAgent),
			grpc.WithNoProxy(),
			grpc.WithDisableServiceConfig(),
			grpc.WithIdleTimeout(idleTimeout),
		)
	})
	if err != nil {
		return nil, err
	}
	return &grpcTarget{rule: r, conns: conns, metadata: metadata.New(r.Headers)}, nil
}

// Send implements target.Target. The body of each record is one request.
func (s *grpcTarget) Send(ctx context.Context, batch []target.Record) error {
	for i := range batch {
		if err := s.call(ctx, &batch[i]); err != nil {
			return err
		}
	}
	return nil
}

func (s *grpcTarget) call(ctx context.Context, record *target.Record) error {
	md := metadata.Join(s.metadata)
	for name, value := range record.Headers {
		md.Set(name, value)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.rule.Timeout, s.late())
	defer cancel()
	var answer []byte
	var header, trailer metadata.MD
	conn, silent := s.conns.take(), false
	defer func() { s.conns.release(conn, silent) }()
	conn.unanswered.Add(1)
	err := conn.Invoke(metadata.NewOutgoingContext(ctx, md), notifyMethod, record.Body, &answer,
		grpc.Header(&header), grpc.Trailer(&trailer))
	if ctx.Err() == nil {
		conn.unanswered.Add(-1)
	}
	answered := header.Len()+trailer.Len() > 0
	if answered {
		reportResponse(ctx, s.rule, Response{Status: status.Code(err).String()})
	}
	if err != nil {
		silent = !answered && errors.Is(ctx.Err(), context.DeadlineExceeded)
		return s.failure(ctx, conn, err, answered)
	}
	if err := notifyAccepted(answer); err != nil {
		return &failure{kind: FailedAnswer, err: errors.New(string(s.rule.Redact([]byte(err.Error())))), rejected: true}
	}
	return nil
}

// failure classifies what the call returned. A connection that is not there shows as Unavailable, as does a server that
// says so: that one sent headers or a trailer (their content-type at least). What is no gRPC server, such as a proxy
// without a backend, sends none that is shown; there the state of the connection, which gRPC sets a little after the
// first calls may use it, tells them apart well enough to count them.
func (s *grpcTarget) failure(ctx context.Context, conn *grpcConn, err error, answered bool) error {
	if ctx.Err() != nil {
		return failed(FailedTimeout, context.Cause(ctx))
	}
	st := status.Convert(err)
	text := fmt.Errorf("answered %v: %s", st.Code(), excerpt(s.rule.Redact([]byte(st.Message()))))
	switch {
	case st.Code() == codes.DeadlineExceeded && !answered: // the server knows our timeout and reset the stream before we did
		return failed(FailedTimeout, s.late())
	case st.Code() == codes.DeadlineExceeded:
		return failed(FailedTimeout, text)
	case st.Code() != codes.Unavailable || answered || conn.GetState() == connectivity.Ready:
		return &failure{kind: FailedStatus, err: text, rejected: answered && st.Code() != codes.Unavailable && st.Code() != codes.ResourceExhausted}
	default:
		return failed(FailedConnect, errors.New(st.Message()))
	}
}

func (s *grpcTarget) late() error { return fmt.Errorf("no answer within %v", s.rule.Timeout) }

// Close implements target.Target.
func (s *grpcTarget) Close() error {
	s.conns.close()
	return nil
}
