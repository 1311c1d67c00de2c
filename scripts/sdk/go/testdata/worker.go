// This worker publishes once with ably-go. Its dialer knows only local names for the test's node, so it cannot reach any other host.
package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/ably/ably-go/ably"

	"innkeeper/scripts/sdk/go/backend"
)

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address)
	if host != "innkeeper" && host != "innkeeper.test" {
		return nil, fmt.Errorf("blocked a connection to %s", host)
	}
	return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort("127.0.0.1", port))
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client := &http.Client{Transport: &http.Transport{DialContext: dial}}
	cfg := backend.WorkConfig{Group: "hosts", Prefix: "hosts:", HTTPClient: client, AllowShortHosts: os.Getenv("ALLOW") == "true"}
	fmt.Println(backend.Work(ctx, cfg, func(ctx context.Context, job *backend.Job) error {
		rest, err := ably.NewREST(ably.WithToken(job.Token), ably.WithEndpoint(job.Host), ably.WithTLS(job.TLS), ably.WithPort(job.Port),
			ably.WithFallbackHosts([]string{}), ably.WithHTTPClient(client))
		if err == nil {
			err = rest.Channels.Get(job.Channel).Publish(ctx, "answer", "text")
		}
		fmt.Printf("published through %s: %v\n", job.Host, err)
		cancel()
		<-ctx.Done()
		return nil
	}))
}
