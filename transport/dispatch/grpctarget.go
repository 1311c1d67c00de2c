package dispatch

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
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

const (
	// notifyMethod is the call of Centrifugo's proxy service that state events go by.
	notifyMethod = "/centrifugal.centrifugo.proxy.CentrifugoProxy/NotifyChannelState"
	// deliverMethod carries all other formats; see docs/reference/events.proto.
	deliverMethod = "/innkeeper.events.v1.EventReceiver/Deliver"
	// deliverBytes is where a batch is split into several calls. gRPC servers accept 4 MiB by default.
	deliverBytes = 1 << 20
)

// reconnect is the backoff of a connection that fails while no call uses it. A call that cannot connect replaces the connection.
var reconnect = grpcbackoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second}

// messageTooLarge matches the words with which gRPC implementations reject a request for its size. The status code also means
// rate limits.
var messageTooLarge = regexp.MustCompile(`(?i)message.*(larger than|exceeds).*max`)

// grpcTarget calls a gRPC server, all lanes over one connection.
type grpcTarget struct {
	rule     *Rule
	conns    *grpcConns
	metadata metadata.MD
}

// NewGRPC returns the target for a rule with a gRPC URL. Format and Timeout of the rule must be set. dial may be nil.
func NewGRPC(r *Rule, dial DialFunc) (target.Target, error) {
	c := Config{Dial: dial}.withDefaults()
	return newGRPCTarget(&c, r)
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

// Send implements target.Target.
func (s *grpcTarget) Send(ctx context.Context, batch []target.Record) error {
	if s.rule.batched() {
		return s.notify(ctx, batch)
	}
	for len(batch) > 0 {
		request, n := deliverRequest(s.rule, batch, deliverBytes)
		trace := map[string]string{}
		for _, name := range []string{"traceparent", "tracestate"} {
			if value := batch[0].Headers[name]; value != "" {
				trace[name] = value
			}
		}
		if _, err := s.call(ctx, deliverMethod, request, trace); err != nil && n == 1 {
			return target.Blame(err, &batch[0])
		} else if err != nil {
			return err
		}
		batch = batch[n:]
	}
	return nil
}

// notify sends records whose bodies are requests of Centrifugo's proxy protocol.
func (s *grpcTarget) notify(ctx context.Context, batch []target.Record) error {
	for i := range batch {
		answer, err := s.call(ctx, notifyMethod, batch[i].Body, batch[i].Headers)
		if err != nil {
			return err
		}
		if err := notifyAccepted(answer); err != nil {
			return &target.Error{Class: target.Refused, Stage: target.Body, Err: errors.New(string(s.rule.Redact([]byte(err.Error()))))}
		}
	}
	return nil
}

func (s *grpcTarget) call(ctx context.Context, method string, request []byte, headers map[string]string) (answer []byte, err error) {
	md := metadata.Join(s.metadata)
	for name, value := range headers {
		md.Set(name, value)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.rule.Timeout, s.late())
	defer cancel()
	var header, trailer metadata.MD
	conn, unusable := s.conns.take(), false
	defer func() { s.conns.release(conn, unusable) }()
	conn.unanswered.Add(1)
	err = conn.Invoke(metadata.NewOutgoingContext(ctx, md), method, request, &answer, grpc.Header(&header), grpc.Trailer(&trailer))
	if ctx.Err() == nil {
		conn.unanswered.Add(-1)
	}
	answered := header.Len()+trailer.Len() > 0
	if answered {
		reportResponse(ctx, s.rule, Response{Status: status.Code(err).String()})
	}
	if err != nil {
		err = s.failure(ctx, conn, err, answered)
		silent := !answered && ctx.Err() != nil && conn.GetState() == connectivity.Ready // a slow handshake is left to finish
		unusable = silent || kindOf(err) == FailedConnect
	}
	return answer, err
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
		return &target.Error{Class: classOfStatus(st, answered), Stage: target.Response, Err: text}
	default:
		return failed(FailedConnect, errors.New(st.Message()))
	}
}

func classOfStatus(st *status.Status, answered bool) target.Class {
	switch code := st.Code(); {
	case !answered, code == codes.Unavailable:
		return target.Retry
	case code == codes.ResourceExhausted && messageTooLarge.MatchString(st.Message()):
		return target.TooLarge
	case code == codes.ResourceExhausted:
		return target.Retry
	case code == codes.Unimplemented:
		return target.Setup
	}
	return target.Refused
}

func (s *grpcTarget) late() error { return fmt.Errorf("no answer within %v", s.rule.Timeout) }

// Close implements target.Target.
func (s *grpcTarget) Close() error {
	s.conns.close()
	return nil
}
