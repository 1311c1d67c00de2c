package main

import (
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Outboxes and gRPC proxies reach Unix sockets through the node's dialer, so its allowlists apply to them.
func TestSockets(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := newSite(t, filepath.Join(dir, "data"))
	sockets := []string{dir + "/.s.PGSQL.5432", dir + "/proxy"}
	writeText(t, s.file, strings.Replace(read(t, s.file), "id: demo,", fmt.Sprintf(`id: demo, outboxes: [{id: orders, table: outbox, dsn: "host=%s port=5432 user=u"}],
  centrifugo: {uni_http_stream: {enabled: true}, client: {proxy: {connect: {enabled: true, endpoint: "unix://%s"}}}},`, dir, sockets[1]), 1))
	connect := func() {
		if resp, err := http.Post("http://"+s.client+"/connection/uni_http_stream", "application/json", strings.NewReader("{}")); err == nil {
			resp.Body.Close()
		}
	}
	p := s.serve(t, "--outbound.only=example.com").ready(s)
	for _, path := range sockets {
		p.until("refusal of "+path, func() bool {
			connect()
			return strings.Contains(p.err.String(), path+" is not in outbound.only")
		})
	}
	p.kill()
	var listeners []*net.UnixListener
	for _, path := range sockets {
		listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		listeners = append(listeners, listener)
	}
	p = s.serve(t, "--outbound.only="+strings.Join(sockets, ",")).ready(s)
	for _, listener := range listeners {
		p.until("connection to "+listener.Addr().String(), func() bool {
			connect()
			listener.SetDeadline(time.Now().Add(time.Second))
			conn, err := listener.Accept()
			return err == nil && conn.Close() == nil
		})
	}
}
