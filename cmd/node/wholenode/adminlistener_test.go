package wholenode

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/transport/certs/certstest"
	"innkeeper/transport/limits/resources"
)

// A refused client has one second for its handshake and request, so this test needs fake time.
func TestFullAdminListenerAnswersOverTLS(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Manual: true}, func(c *nodetest.Cluster) {
		t, n := c.T, c.Nodes[0]
		root := certstest.Root(t, "root")
		n.Config.Node.AdminTLS.CertFile, n.Config.Node.AdminTLS.KeyFile = root.Issue(t, "server").Write(t, t.TempDir())
		c.Start()

		operator := c.Network.Host("10.0.2.1")
		for range resources.OperatorsMax {
			idle, err := operator.Dial(t.Context(), n.AdminAddr())
			if err != nil {
				t.Fatal(err)
			}
			defer idle.Close()
		}
		client := &http.Client{Transport: &http.Transport{
			TLSClientConfig: root.Client(nil), DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return operator.Dial(ctx, n.AdminAddr()) },
		}}
		res, err := client.Get("https://localhost/healthz")
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if body, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(body), "which is its limit") {
			t.Errorf("%s %s", res.Status, body)
		}
	})
}
