package centrifugotest

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"google.golang.org/grpc/credentials"

	"innkeeper/transport/certs/certstest"
)

func TestListenersWithTLS(t *testing.T) {
	ca, dir := certstest.Root(t, "ca"), t.TempDir()
	certFile, keyFile := ca.Issue(t, "server").Write(t, dir)
	files := fmt.Sprintf(`"enabled": true, "cert_pem": %q, "key_pem": %q`, certFile, keyFile)
	mutual := fmt.Sprintf(`%s, "client_ca_pem": %q`, files, certstest.File(t, dir, "ca.crt", ca.PEM()))
	m := startCluster(t, 1, fmt.Sprintf(`{
	  "http_server": {"internal_port": 9000, "tls": {%s}, "internal_tls": {%s}}, "http_api": {"key": "api-key"},
	  "grpc_api": {"enabled": true, "key": "api-key", "tls": {%[2]s}}, "client": {"token": {"hmac_secret_key": "token-secret"}}}`, files, mutual))[0]

	clientTLS := func(issuer *certstest.Certificate) *tls.Config {
		c := &tls.Config{RootCAs: x509.NewCertPool()}
		if c.RootCAs.AppendCertsFromPEM(ca.PEM()); issuer != nil {
			own := issuer.Issue(t, "backend")
			pair := must(tls.X509KeyPair(own.Chain(), own.KeyPEM(t)))
			c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		}
		return c
	}
	web := func(c *tls.Config) *http.Client {
		return &http.Client{Transport: &http.Transport{TLSClientConfig: c, DisableKeepAlives: true}}
	}
	conn, _, err := websocket.Dial(t.Context(), "wss://"+m.ClientAddr()+"/connection/websocket", &websocket.DialOptions{HTTPClient: web(clientTLS(nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.CloseNow()
	c := &socket{link: webSocketLink{conn, websocket.MessageText}}
	expectContains(t, c.call(connectCommand(`{"sub":"1","channels":["a"]}`)), `"connect"`)

	for _, backend := range []struct {
		name   string
		issuer *certstest.Certificate
	}{{"none", nil}, {"foreign", certstest.Root(t, "other")}, {"trusted", ca}} {
		body := fmt.Sprintf(`{"channel":"a","data":"%s over HTTP"}`, backend.name)
		if response, err := web(clientTLS(backend.issuer)).Post("https://"+m.api+"/api/publish?api_key="+apiKey, "", strings.NewReader(body)); err == nil {
			response.Body.Close()
		}
		callGRPCWith(t, credentials.NewTLS(clientTLS(backend.issuer)), m.grpc, "Publish", message(1, "a", 2, `"`+backend.name+` over gRPC"`), "authorization", "apikey "+apiKey)
	}
	callAPI(m.api, "publish", `{"channel":"a","data":"without TLS"}`)
	if !c.awaitPush("trusted over gRPC") || len(c.pushes) != 2 || !strings.Contains(c.pushes[0], "trusted over HTTP") {
		t.Errorf("received %q, want only the two publications with a trusted certificate", c.pushes)
	}
}

// A node that has not read the partition log does not know the apps created at run time, their paths, or the revocations.
func TestStartingNodeAsksEveryoneToRetry(t *testing.T) {
	m := launch(t, 1, 3, clusterConfig)[0]
	for _, path := range []string{"/connection/websocket", "/shop/custom", "/", "/?format=protobuf"} {
		conn, response, err := websocket.Dial(t.Context(), "ws://"+m.ClientAddr()+path, nil)
		if err == nil {
			conn.CloseNow()
		}
		if response == nil || response.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("WebSocket to %s: %v", path, err)
		}
	}
	for _, url := range []string{m.ClientAddr() + "/shop/v1/publish", m.ClientAddr() + "/emulation", m.api + "/api/publish", m.api + "/shop/v1/publish"} {
		if code, text := request(http.MethodPost, "http://"+url, "{}", "X-API-Key", "shop-key"); code != http.StatusServiceUnavailable {
			t.Errorf("POST %s: %d %s", url, code, text)
		}
	}
	expectContains(t, callGRPC(t, m.grpc, "Info", "", "authorization", "apikey shop-key"), "status 14 this node has just started")
}
