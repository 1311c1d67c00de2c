package doctor

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"innkeeper/transport/certs/certstest"
)

func TestIncompleteChain(t *testing.T) {
	root := certstest.Root(t, "root")
	intermediate := root.Authority(t, "intermediate")
	leaf := intermediate.Issue(t, "localhost")
	alone, full := [][]byte{leaf.Raw}, [][]byte{leaf.Raw, intermediate.Raw}
	for _, c := range []struct {
		sent    [][]byte
		trusted *certstest.Certificate
		want    string
	}{
		{alone, root, `failed address the intermediate certificate is missing: the server does not send the issuer "CN=intermediate"`},
		{alone, intermediate, `warning tls the intermediate certificate "CN=intermediate" is missing`},
		{full, certstest.Root(t, "other"), "remedy: specify the CA"},
		{full, root, "the certificate expires in"},
	} {
		server := httptest.NewUnstartedServer(http.NotFoundHandler())
		server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: c.sent, PrivateKey: leaf.Key}}}
		server.StartTLS()
		var cmd Cmd
		cmd.CAFile = certstest.File(t, t.TempDir(), "ca.pem", c.trusted.PEM())
		out, _ := run(cmd, server.URL)
		server.Close()
		wantIn(t, out, c.want)
	}

	leaf.IssuingCertificateURL = []string{"http://ca.invalid/"}
	r := judgeHandshake(&tls.CertificateVerificationError{UnverifiedCertificates: []*x509.Certificate{leaf.Certificate}, Err: x509.UnknownAuthorityError{}})
	if !strings.Contains(r.Remedy, "full chain") || strings.Contains(r.Remedy, "--ca-file") {
		t.Errorf("for a certificate of a public CA: %+v", r)
	}
}
