// Package failuretest makes real targets fail against local servers, and returns their errors.
package failuretest

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	grpcserver "google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/aws"
	"innkeeper/transport/dispatch/target/grpc"
	"innkeeper/transport/dispatch/target/webhook"
)

// Protocol is one type of target.
type Protocol struct {
	Name string
	URL  string // ADDRESS stands for that of the server
	Open func(target.Config) (target.Target, error)
}

// These targets run the user's code.
var (
	HTTP = Protocol{"HTTP", "http://ADDRESS/", func(c target.Config) (target.Target, error) {
		return webhook.New(webhook.Config{Config: c, Redact: unchanged})
	}}
	GRPC = Protocol{"gRPC", "grpc://ADDRESS", func(c target.Config) (target.Target, error) {
		return grpc.New(grpc.Config{Config: c, Redact: unchanged})
	}}
	Lambda = Protocol{"Lambda", "lambda://function", aws.Lambda.Open}
)

func unchanged(text []byte) []byte { return text }

// Server starts a server that fails every request until the test ends, and returns its address. Without one, connections are refused.
type Server func(t *testing.T) (address string)

// Failure is a target with a server that fails.
type Failure struct {
	Protocol
	Server Server
}

// Throwing has a handler that throws an exception behind each target that runs code. gRPC servers differ in the code that they report.
var Throwing = []Failure{
	{HTTP, Status(http.StatusInternalServerError)},
	{GRPC, Code(codes.Unknown, "no database")},
	{GRPC, Code(codes.Internal, "no database")},
	{Lambda, Header(http.StatusOK, "X-Amz-Function-Error", "Unhandled")},
}

// GivingUp has the ways in which a gateway stops waiting for a backend.
var GivingUp = []Failure{
	{HTTP, Status(http.StatusGatewayTimeout)},
	{HTTP, Status(http.StatusServiceUnavailable)},
	{HTTP, HangsUp},
	{GRPC, Status(http.StatusGatewayTimeout)},
	{GRPC, Code(codes.Unavailable, "upstream request timeout")},
	{GRPC, Code(codes.DeadlineExceeded, "upstream request timeout")},
	{GRPC, HangsUp},
	{Lambda, Status(http.StatusGatewayTimeout)},
}

// Status responds with an HTTP status, as a proxy does for any protocol.
func Status(status int) Server { return Header(status, "Content-Type", "text/plain") }

// Header responds with an HTTP status and a header.
func Header(status int, name, value string) Server {
	return func(t *testing.T) string {
		return serve(t, func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			w.Header().Set(name, value)
			w.WriteHeader(status)
		})
	}
}

// HangsUp reads a request, and closes the connection.
func HangsUp(t *testing.T) string {
	return serve(t, func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		r.Context().Value(connKey{}).(net.Conn).Close()
	})
}

// connKey is the key of a request's connection in its context.
type connKey struct{}

// serve accepts HTTP/1.1, and HTTP/2 without TLS.
func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewUnstartedServer(handler)
	server.Config.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, conn)
	}
	server.Config.Protocols = &http.Protocols{}
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// Code is a gRPC server whose handler returns a status.
func Code(code codes.Code, message string) Server {
	return func(t *testing.T) string {
		server := grpcserver.NewServer(grpcserver.UnknownServiceHandler(func(any, grpcserver.ServerStream) error { return status.Error(code, message) }))
		t.Cleanup(server.Stop)
		return serve(t, server.ServeHTTP)
	}
}

// Send sends one record, and returns the target's error.
func (f Failure) Send(t *testing.T) *target.Error {
	t.Helper()
	address := "127.0.0.1:1"
	var dial target.DialFunc = func(context.Context, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	if f.Server != nil {
		address, dial = f.Server(t), target.HostDial
	}
	to, err := f.Open(target.Config{
		App: "demo", Rule: "r", URL: strings.Replace(f.URL, "ADDRESS", address, 1), Timeout: time.Minute, Lanes: 1,
		Dial: dial, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		Settings: target.Settings{
			AWS:  target.AWS{Region: "eu-west-1", Endpoint: "http://" + address, AccessKeyID: "AKIATEST", SecretAccessKey: "secret"},
			AMQP: target.AMQP{Exchange: "events"},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	err = to.Send(t.Context(), []target.Record{{ID: "1", Channel: "room", Source: "channel.message", Body: []byte("{}"), ContentType: "application/json"}})
	if err == nil {
		t.Fatalf("%s has accepted the record", f.Name)
	}
	failure := target.Classify(err)
	failure.Record, failure.Err = nil, fmt.Errorf("%s: %s", f.Name, err)
	return &failure
}
