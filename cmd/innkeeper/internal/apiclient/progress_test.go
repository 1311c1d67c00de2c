package apiclient

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/memnet"
	"innkeeper/transport/control"
)

func TestExportOfASlowAnswer(t *testing.T) {
	const duration = 10 * time.Minute // longer than every timeout
	for name, c := range map[string]struct {
		failure  error
		cancelAt int // percent
		want     string
	}{
		"result":       {nil, -1, `"rows": 1`},
		"late refusal": {control.Conflict("a file is lost"), -1, "a file is lost"},
		"cancellation": {nil, 50, "interrupted"},
	} {
		synctest.Test(t, func(t *testing.T) {
			network, began, ran := memnet.New(1), time.Now(), make(chan time.Duration, 1)
			defer network.Close()
			listener, err := network.Host("10.0.0.1").Listen("10.0.0.1:80")
			if err != nil {
				t.Fatal(err)
			}
			server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				control.Answer(w, control.Slow{Percent: func() int { return int(100 * time.Since(began) / duration) }, Run: func() (any, error) {
					select {
					case <-time.After(duration):
					case <-r.Context().Done():
					}
					ran <- time.Since(began)
					return json.RawMessage(`{"rows":1}`), c.failure
				}}, nil)
			})}
			go server.Serve(listener)
			defer server.Close()

			dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
				return network.Host("10.0.0.2").Dial(ctx, addr)
			}
			client := Client{URL: &url.URL{Scheme: "http", Host: "10.0.0.1:80", Path: "/"}, HTTP: &http.Client{Transport: &http.Transport{DialContext: dial}}}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			last := 0
			body, err := client.Export(ctx, nil, func(percent int) {
				last = percent
				if percent == c.cancelAt {
					cancel()
				}
			}, "usage")
			if err != nil {
				body = []byte(err.Error())
			}
			if stopped := <-ran < duration; !strings.Contains(string(body), c.want) || (err == nil) != (name == "result") || last < 50 || stopped != (c.cancelAt > 0) {
				t.Errorf("%s: got %s at %d%%; the operation was stopped: %v", name, body, last, stopped)
			}
		})
	}
}
