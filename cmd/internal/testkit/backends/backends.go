// Package backends runs the systems that rules deliver to, on loopback, and reads back what they received.
//
// scripts/target-servers installs the programs. HTTP, gRPC and Kafka (the fake kfake) run in this process.
// Lambda is AWS's Runtime Interface Emulator, SQS and Kinesis are moto, and the others are the real servers. All but the
// AWS emulators require TLS and a password.
//
// # Tests
//
// Every target must pass TestContract, TestFailover, TestEverySourceReachesEveryTarget and TestEverySourceSurvivesEveryFault.
// TestMotoVerifiesSignatures lets moto check signatures and permissions. To repeat one test for some targets:
//
//	TARGET_SERVERS=$(scripts/target-servers) go test -tags integration -v ./cmd/internal/testkit/backends -run Failover -targets kafka,postgres
//
// The Lambda emulator, nats-server and RabbitMQ are killed, and PostgreSQL goes through crash recovery. kfake shuts down cleanly. moto and
// the HTTP and gRPC receivers keep their data in memory, so their restart only closes the endpoint and its connections.
//
// This command runs an outbox while nodes are killed and frozen, PostgreSQL crashes, a standby is promoted and the link slows down:
//
//	TARGET_SERVERS=$(scripts/target-servers postgres) go test -tags integration -v -timeout 30m ./cmd/internal/testkit/backends -run 'OutboxChaos|OutboxMemory' -outbox-chaos
package backends

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/cmd/node/config"
)

// BinVariable names the directory that scripts/target-servers prints.
const BinVariable = "TARGET_SERVERS"

// ErrNotInstalled is returned for a backend whose program is missing.
var ErrNotInstalled = errors.New("not installed; run scripts/target-servers and set " + BinVariable + " to the directory that it prints")

// The credentials of all servers. The password needs escaping in URLs.
const (
	user     = "innkeeper"
	password = "p@ss/w:rd-5c1e"
)

// BrokerMaxBytes is the limit on messages that Kafka, NATS and RabbitMQ are configured with. It leaves room for 1 MiB of data.
const BrokerMaxBytes = 3 << 19

const startTimeout = 3 * time.Minute

// Server is one backend.
type Server interface {
	// Start starts the server, or restarts it with its data after Crash, and waits until it is ready.
	Start(context.Context) error
	// Crash stops the server without a clean shutdown.
	Crash()
	// Close stops everything and removes the data.
	Close()
	// Create makes an empty destination. name has lower-case letters and digits only.
	Create(ctx context.Context, name string) (Destination, error)
}

// Destination is a topic, queue, stream, table or function.
type Destination struct {
	Target config.Target
	// Read returns the bodies of all records that have arrived so far. Those of one channel are in the order of arrival.
	Read func(context.Context) ([][]byte, error)
}

// Names lists the backends.
var Names = []string{"http", "grpc", "lambda", "sqs", "kinesis", "kafka", "jetstream", "amqp", "postgres"}

// Start starts the named backend.
func Start(ctx context.Context, name string) (Server, error) {
	kind, ok := map[string]struct {
		program string
		create  func(*host) Server
	}{
		"http":      {"", func(h *host) Server { return &httpReceiver{receiver{host: h}} }},
		"grpc":      {"", func(h *host) Server { return &grpcReceiver{receiver{host: h}} }},
		"lambda":    {"aws-lambda-rie", func(h *host) Server { return &lambda{host: h} }},
		"sqs":       {"moto_server", func(h *host) Server { return newSQS(h) }},
		"kinesis":   {"moto_server", func(h *host) Server { return &kinesis{moto{host: h}} }},
		"kafka":     {"", func(h *host) Server { return &kafka{host: h} }},
		"jetstream": {"nats-server", func(h *host) Server { return newJetStream(h) }},
		"amqp":      {"rabbitmq-server", func(h *host) Server { return &rabbitMQ{host: h} }},
		"postgres":  {"postgres", func(h *host) Server { return &Postgres{h} }},
	}[name]
	if !ok {
		return nil, fmt.Errorf("unknown backend %q", name)
	}
	if kind.program != "" {
		if _, err := os.Stat(program(kind.program)); err != nil || os.Getenv(BinVariable) == "" {
			return nil, fmt.Errorf("%s: %w", kind.program, ErrNotInstalled)
		}
	}
	h, err := newHost(name)
	if err != nil {
		return nil, err
	}
	s := kind.create(h)
	if err := s.Start(ctx); err != nil {
		s.Close()
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return s, nil
}

func program(name string) string { return filepath.Join(os.Getenv(BinVariable), name) }

// host is what all servers have: a directory, ports, a certificate and usually a process.
type host struct {
	dir     string
	ports   []int
	trust   *tls.Config
	process *process.Process
	kill    os.Signal
}

func newHost(name string) (h *host, err error) {
	h = &host{kill: syscall.SIGKILL}
	if h.ports, err = process.FreePorts(3); err != nil {
		return nil, err
	}
	if h.dir, err = os.MkdirTemp("", "innkeeper-"+name+"-"); err != nil {
		return nil, err
	}
	if h.trust, err = process.Certify(h.path("cert.pem"), h.path("key.pem"), "127.0.0.1"); err != nil {
		os.RemoveAll(h.dir)
		return nil, err
	}
	return h, nil
}

func (h *host) path(name string) string { return filepath.Join(h.dir, name) }
func (h *host) addr(i int) string       { return fmt.Sprintf("127.0.0.1:%d", h.ports[i]) }

// target returns the settings for a URL, with the password and the server's CA.
func (h *host) target(url string) config.Target {
	return config.Target{URL: url, Username: user, Password: password, TLS: config.TLS{CAFile: h.path("cert.pem")}}
}

// run starts the server's process and waits until ready succeeds.
func (h *host) run(ctx context.Context, ready func(context.Context) error, line ...string) (err error) {
	if h.process, err = process.Start(h.path("log"), line...); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		if err = ready(ctx); err == nil {
			return nil
		}
		select {
		case <-h.process.Exited():
			return h.process.Alive()
		case <-ctx.Done():
			h.Crash()
			return errors.Join(fmt.Errorf("not ready: %w", err), h.process.Alive())
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (h *host) Crash() {
	if h.process != nil {
		h.process.Signal(h.kill)
		<-h.process.Exited()
	}
}

func (h *host) Close() {
	h.Crash()
	os.RemoveAll(h.dir)
}

// accumulate turns a function that consumes new records into Destination.Read.
func accumulate(next func(context.Context) ([][]byte, error)) func(context.Context) ([][]byte, error) {
	var mu sync.Mutex
	var all [][]byte
	return func(ctx context.Context) ([][]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		for {
			bodies, err := next(ctx)
			if all = append(all, bodies...); err != nil || len(bodies) == 0 {
				return all[:len(all):len(all)], err
			}
		}
	}
}
