package issuance

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
)

func TestRetryAfterPausesAllNodes(t *testing.T) {
	for name, answer := range map[string]string{
		"seconds": "429 Too Many Requests\r\nRetry-After: 10800",
		"date":    "503 Service Unavailable\r\nDate: Mon, 01 Jun 2026 10:00:00 GMT\r\nRetry-After: Mon, 01 Jun 2026 13:00:00 GMT",
	} {
		synctest.Test(t, func(t *testing.T) {
			var running sync.WaitGroup
			var requests atomic.Int32
			dial := func(context.Context, string) (net.Conn, error) {
				client, server := net.Pipe()
				running.Go(func() {
					defer server.Close()
					if _, err := http.ReadRequest(bufio.NewReader(server)); err == nil {
						requests.Add(1)
						fmt.Fprintf(server, "HTTP/1.1 %s\r\nConnection: close\r\nContent-Type: application/problem+json\r\n\r\n{}", answer)
					}
				})
				return client, nil
			}
			ctx, cancel := context.WithCancel(t.Context())
			log := tablestest.New()
			for _, node := range []string{"a", "b"} {
				o := New(Config{
					Settings: Settings{Domains: []string{"innkeeper.test"}, CA: "http://ca.test/" + name}, Log: log, Node: node, Dial: dial,
					Members: func() []tables.Member { return nil }, Logger: slog.New(slog.DiscardHandler),
				})
				running.Go(func() { o.Run(ctx) })
			}
			time.Sleep(3 * time.Hour) // fake time
			if n := requests.Load(); n != 1 {
				t.Errorf("%s: %d requests before the time that the CA named, want 1", name, n)
			}
			time.Sleep(time.Minute)
			if n := requests.Load(); n != 2 {
				t.Errorf("%s: %d requests after that time, want 2", name, n)
			}
			cancel()
			running.Wait()
		})
	}
}
