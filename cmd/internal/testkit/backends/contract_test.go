//go:build integration

package backends

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/grpc"
	"innkeeper/transport/dispatch/target/kinds"
	"innkeeper/transport/dispatch/target/targettest"
)

// servers starts each backend once, on first use. Top-level tests share them, and so do not run in parallel.
var servers = map[string]func() (Server, error){}

func TestMain(m *testing.M) {
	ServeLambda()
	process.TestsAtOnce(2 * len(Names))
	var mu sync.Mutex
	var started []Server
	for _, name := range Names {
		servers[name] = sync.OnceValues(func() (Server, error) {
			s, err := Start(context.Background(), name)
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				started = append(started, s)
			}
			return s, err
		})
	}
	code := m.Run()
	for _, s := range started {
		s.Close()
	}
	os.Exit(code)
}

// optional reports whether a backend may be missing. scripts/target-servers cannot install moto everywhere.
func optional(name string, err error) bool {
	return errors.Is(err, ErrNotInstalled) && (os.Getenv(BinVariable) == "" || name == "sqs" || name == "kinesis")
}

func server(t *testing.T, name string) Server {
	t.Helper()
	s, err := servers[name]()
	if optional(name, err) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	return s
}

var destinations atomic.Int64

func create(t *testing.T, s Server) Destination {
	t.Helper()
	d, err := s.Create(t.Context(), fmt.Sprint("test", destinations.Add(1)))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// direct prepares a destination for use without a node.
func direct(t *testing.T, d Destination) targettest.Destination {
	t.Helper()
	trust, err := d.Target.TLS.Config()
	if err != nil {
		t.Fatal(err)
	}
	c := target.Config{URL: d.Target.URL, Settings: d.Target.Settings(), Headers: d.Target.Headers, TLS: trust}
	return targettest.Destination{Kind: cmp.Or(kinds.Of(c.URL), &httpOrGRPC), Config: c, Read: d.Read}
}

// httpOrGRPC opens the two targets that are part of package dispatch.
var httpOrGRPC = target.Kind{Open: func(c target.Config) (target.Target, error) {
	r := &dispatch.Rule{App: c.App, ID: c.Rule, URL: c.URL, Format: dispatch.Innkeeper, Headers: c.Headers, TLS: c.TLS, Timeout: c.Timeout, Lanes: c.Lanes}
	if target.Scheme(c.URL) == "grpcs" {
		return grpc.New(grpc.Config{Config: c, Redact: r.Redact})
	}
	return dispatch.OpenWebhook(&dispatch.SinkConfig{Dial: c.Dial}, r)
}}

func setHeader(name, value string) func(*target.Config) {
	return func(c *target.Config) {
		c.Headers = maps.Clone(c.Headers)
		c.Headers[name] = value
	}
}

var receiverSystem = targettest.System{
	Large: true, TooLarge: ReceiverMaxBytes, WrongCredentials: setHeader("authorization", targettest.WrongSecret), RefusesCredentials: true,
	Missing: setHeader(DestinationHeader, "absent"), MissingClass: target.Setup,
}

func wrongPassword(c *target.Config) { c.Settings.Password = targettest.WrongSecret }

func otherPath(c *target.Config) { c.URL = c.URL[:strings.LastIndexByte(c.URL, '/')] + "/absent" }

// systems describes what each backend can show. The tests of package aws cover the errors that the emulators do not produce.
var systems = map[string]targettest.System{
	"http":      receiverSystem,
	"grpc":      receiverSystem,
	"lambda":    {Large: true},
	"sqs":       {Deduplicates: true, TooLarge: 1 << 20, Missing: otherPath, MissingClass: target.Setup},
	"kinesis":   {TooLarge: 2 << 20, Missing: otherPath, MissingClass: target.Setup},
	"kafka":     {TooLarge: 1 << 20, Missing: otherPath, MissingClass: target.Setup},
	"jetstream": {Deduplicates: true, Large: true, TooLarge: BrokerMaxBytes, WrongCredentials: wrongPassword, Missing: otherPath, MissingClass: target.Retry},
	"amqp": {
		Large: true, TooLarge: BrokerMaxBytes, WrongCredentials: wrongPassword,
		Missing: func(c *target.Config) { c.Settings.AMQP.Exchange = "absent" }, MissingClass: target.Setup,
	},
	"postgres": {Deduplicates: true, Large: true, WrongCredentials: wrongPassword, Missing: otherPath, MissingClass: target.Setup},
}

func TestContract(t *testing.T) {
	for _, name := range Names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, system := server(t, name), systems[name]
			system.New = func(t *testing.T) targettest.Destination { return direct(t, create(t, s)) }
			system.Restart = func(ctx context.Context) error {
				s.Crash()
				return s.Start(ctx)
			}
			targettest.Run(t, system)
		})
	}
}

func TestUnroutableAMQPMessage(t *testing.T) {
	d := direct(t, create(t, server(t, "amqp")))
	byName := func(c *target.Config) { c.Settings.RoutingKey = "#{channelName}.x" }
	routed, unrouted := targettest.Event{Channel: "events", Seq: 1}, targettest.Event{Channel: "other", Seq: 2}
	batch := []target.Record{routed.Record(), unrouted.Record()}

	err := d.Open(t, byName).Send(t.Context(), batch)
	if e, ok := errors.AsType[*target.Error](err); !ok || e.Class != target.Refused || e.Record != &batch[1] {
		t.Errorf("got %v, want the second record to be refused", err)
	}
	err = d.Open(t, func(c *target.Config) { c.Settings.RoutingKey = "fixed" }).Send(t.Context(), batch)
	if target.ClassOf(err) != target.Setup {
		t.Errorf("got %v, want a setup error for a fixed routing key", err)
	}
	if err := d.Open(t, byName, func(c *target.Config) { c.Settings.AMQP.AllowUnroutable = true }).Send(t.Context(), batch); err != nil {
		t.Error(err)
	}
	got, err := d.Read(t.Context())
	if err = errors.Join(err, targettest.Verify([]targettest.Event{routed}, got, false)); err != nil {
		t.Error(err)
	}
}
