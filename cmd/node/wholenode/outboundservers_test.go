package wholenode

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"innkeeper/cluster/memnet"
	"innkeeper/cmd/internal/testkit/nodetest"
)

// This file has what lies outside the cluster in outbound_test.go: name servers, a proxy and a minimal server for each protocol.

const outsidePort = ":7000"

// nameServers is a resolver with faults.
type nameServers struct {
	mu      sync.Mutex
	records map[string]string
	delay   time.Duration
	dead    bool
}

func (n *nameServers) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *nameServers) LookupNetIP(ctx context.Context, _, host string) ([]netip.Addr, error) {
	n.mu.Lock()
	record, delay, dead := n.records[host], n.delay, n.dead
	n.mu.Unlock()
	if dead {
		delay = 20 * time.Second // two attempts at two servers
	}
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if dead || record == "" {
		return nil, &net.DNSError{Err: "no answer", Name: host, IsTimeout: dead, IsNotFound: !dead}
	}
	return []netip.Addr{netip.MustParseAddr(record)}, nil
}

// resolvingHost looks up a name for each connection, as the operating system does.
type resolvingHost struct {
	*memnet.Host
	names *nameServers
}

func (h resolvingHost) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if host, port, _ := net.SplitHostPort(addr); net.ParseIP(host) == nil {
		ips, err := h.names.LookupNetIP(ctx, "ip", host)
		if err != nil {
			return nil, err
		}
		addr = net.JoinHostPort(ips[0].String(), port)
	}
	return h.Host.Dial(ctx, addr)
}

// tunnels is an HTTP proxy.
func tunnels(from resolvingHost) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		server, err := from.Dial(r.Context(), r.Host)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer server.Close()
		client, _, _ := http.NewResponseController(w).Hijack()
		defer client.Close()
		io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			io.Copy(server, client)
			server.Close()
		}()
		io.Copy(client, server)
	}
}

// outsideServer is one address of a backend.
type outsideServer struct {
	net.Listener
	cluster     *nodetest.Cluster
	host, ip    string
	certificate tls.Certificate
	requests    atomic.Int64 // that it has accepted
	unavailable atomic.Bool  // HTTP and gRPC requests fail

	mu    sync.Mutex
	conns []*forgettableConn
}

// Addr is what Kafka advertises.
func (s *outsideServer) Addr() net.Addr { return &net.UnixAddr{Net: "tcp", Name: s.host + outsidePort} }

func (s *outsideServer) Accept() (net.Conn, error) {
	conn, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = append(s.conns, &forgettableConn{Conn: conn})
	return s.conns[len(s.conns)-1], nil
}

func (s *outsideServer) eachConn(f func(*forgettableConn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.conns {
		f(c)
	}
}

// forgettableConn loses all packets once a firewall has forgotten it.
type forgettableConn struct {
	net.Conn
	forgotten atomic.Bool
}

func (c *forgettableConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.forgotten.Load() {
			return n, err
		}
	}
}

func (c *forgettableConn) Write(p []byte) (int, error) {
	if c.forgotten.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c *forgettableConn) Close() error {
	if c.forgotten.Load() {
		return nil
	}
	return c.Conn.Close()
}

// protocol serves a listener until the returned function is called.
type protocol func(*outsideServer) (stop func())

func (s *outsideServer) serveHTTP(l net.Listener, handler http.HandlerFunc) (stop func()) {
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.unavailable.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		s.requests.Add(1)
		handler(w, r)
	})}
	go server.Serve(l)
	return func() { server.Close() }
}

func answering(body string) protocol {
	return func(s *outsideServer) func() { return s.serveHTTP(s, respond(body)) }
}

// awsBatches accepts the batches of SQS and Kinesis.
func awsBatches(s *outsideServer) func() {
	return s.serveHTTP(s, func(w http.ResponseWriter, r *http.Request) {
		var in struct{ Entries, Records []struct{} }
		json.NewDecoder(r.Body).Decode(&in)
		json.NewEncoder(w).Encode(map[string]any{"Successful": in.Entries, "Records": in.Records})
	})
}

// slowCA keeps an order in processing, so that the node polls it over one HTTP/2 connection.
func slowCA(s *outsideServer) func() {
	secure := tls.NewListener(s, &tls.Config{Certificates: []tls.Certificate{s.certificate}, NextProtos: []string{"h2"}})
	return s.serveHTTP(secure, func(w http.ResponseWriter, r *http.Request) {
		base := "https://" + r.Host
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Replay-Nonce", "nonce")
		w.Header().Set("Location", base+"/poll")
		w.Header().Set("Retry-After", "1")
		state := map[string]string{"/account": "valid", "/order": "ready", "/finalize": "processing", "/poll": "processing"}[r.URL.Path]
		json.NewEncoder(w).Encode(map[string]any{
			"newNonce": base + "/nonce", "newAccount": base + "/account", "newOrder": base + "/order", "finalize": base + "/finalize", "status": state,
			"identifiers": []any{map[string]string{"type": "dns", "value": "chat.example.com"}},
		})
	})
}

func grpcServer(s *outsideServer) func() {
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if err := stream.RecvMsg(&emptypb.Empty{}); err != nil || s.unavailable.Load() {
			return status.Error(codes.Unavailable, "standby")
		}
		s.requests.Add(1)
		return stream.SendMsg(&emptypb.Empty{})
	}))
	go server.Serve(s)
	return server.Stop
}

func kafkaServer(s *outsideServer) func() {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "events"), kfake.ListenFn(func(_, _ string) (net.Listener, error) { return s, nil }))
	if err != nil {
		s.cluster.T.Fatal(err)
	}
	broker.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		s.requests.Add(1)
		return nil, nil, false
	})
	return broker.Close
}

// perConn returns a protocol that calls serve for each connection.
func perConn(serve func(net.Conn, *atomic.Int64)) protocol {
	return func(s *outsideServer) func() {
		go func() {
			for conn, err := s.Accept(); err == nil; conn, err = s.Accept() {
				go func() {
					defer conn.Close()
					serve(conn, &s.requests)
				}()
			}
		}()
		return func() { s.Close() }
	}
}

func serveNATS(conn net.Conn, requests *atomic.Int64) {
	io.WriteString(conn, `INFO {"headers":true,"max_payload":1048576,"proto":1}`+"\r\n")
	for in, subscription := bufio.NewReader(conn), ""; ; {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		switch words := strings.Fields(line); words[0] {
		case "PING":
			io.WriteString(conn, "PONG\r\n")
		case "SUB":
			subscription = words[len(words)-1]
		case "HPUB":
			const ack = `{"stream":"events","seq":1}`
			size, _ := strconv.Atoi(words[4])
			in.Discard(size + len("\r\n"))
			requests.Add(1)
			fmt.Fprintf(conn, "MSG %s %s %d\r\n%s\r\n", words[2], subscription, len(ack), ack)
		}
	}
}

func serveAMQP(conn net.Conn, requests *atomic.Int64) {
	const methodFrame, bodyFrame = 1, 3
	order := binary.BigEndian
	send := func(channel []byte, method string) {
		conn.Write(append(order.AppendUint32(append([]byte{methodFrame}, channel...), uint32(len(method))), method+"\xce"...))
	}
	replies := map[string]string{ // by class and method
		"\x00\x0a\x00\x0b": "\x00\x0a\x00\x1e\x00\x00\x00\x02\x00\x00\x00\x00", // connection.start-ok: tune
		"\x00\x0a\x00\x28": "\x00\x0a\x00\x29\x00",                             // connection.open
		"\x00\x0a\x00\x32": "\x00\x0a\x00\x33",                                 // connection.close
		"\x00\x14\x00\x0a": "\x00\x14\x00\x0b\x00\x00\x00\x00",                 // channel.open
		"\x00\x55\x00\x0a": "\x00\x55\x00\x0b",                                 // confirm.select
	}
	io.ReadFull(conn, make([]byte, 8))
	send([]byte{0, 0}, "\x00\x0a\x00\x0a\x00\x09\x00\x00\x00\x00\x00\x00\x00\x05PLAIN\x00\x00\x00\x05en_US") // connection.start
	for head, tag := make([]byte, 7), uint64(0); ; {
		if _, err := io.ReadFull(conn, head); err != nil {
			return
		}
		payload := make([]byte, order.Uint32(head[3:])+1)
		io.ReadFull(conn, payload)
		if head[0] == bodyFrame {
			tag++
			requests.Add(1)
			send(head[1:3], "\x00\x3c\x00\x50"+string(order.AppendUint64(nil, tag))+"\x00") // basic.ack
		} else if head[0] == methodFrame && replies[string(payload[:4])] != "" {
			send(head[1:3], replies[string(payload[:4])])
		}
	}
}

// servePostgres answers every statement without rows.
func servePostgres(conn net.Conn, requests *atomic.Int64) {
	b := pgproto3.NewBackend(conn, conn)
	if first, _ := b.ReceiveStartupMessage(); first == nil {
		return
	} else if _, cancels := first.(*pgproto3.CancelRequest); cancels {
		return
	}
	ready, complete := &pgproto3.ReadyForQuery{TxStatus: 'I'}, &pgproto3.CommandComplete{CommandTag: []byte("SELECT 0")}
	b.Send(&pgproto3.AuthenticationOk{})
	b.Send(ready)
	for b.Flush() == nil {
		message, err := b.Receive()
		if err != nil {
			return
		}
		switch message.(type) {
		case *pgproto3.Parse:
			b.Send(&pgproto3.ParseComplete{})
		case *pgproto3.Bind:
			b.Send(&pgproto3.BindComplete{})
		case *pgproto3.Describe:
			b.Send(&pgproto3.NoData{})
		case *pgproto3.Execute:
			requests.Add(1)
			b.Send(complete)
		case *pgproto3.Query:
			requests.Add(1)
			b.Send(complete)
			b.Send(ready)
		case *pgproto3.Sync:
			b.Send(ready)
		}
	}
}
