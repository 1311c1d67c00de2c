package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/certs/certstest"
)

// secured has a site's listeners speak TLS, with a certificate of the authority, whose file is returned.
func (s site) secured(t *testing.T, more string) (ca string, root *certstest.Certificate) {
	t.Helper()
	root = certstest.Root(t, "root")
	dir := t.TempDir()
	cert, key := root.Issue(t, "server").Write(t, dir)
	ca = certstest.File(t, dir, "ca.crt", root.PEM())
	text := strings.Replace(read(t, s.file), "node: {", fmt.Sprintf("node: {tls: {cert_file: %q, key_file: %q}, admin_tls: {cert_file: %q, key_file: %q%s}, ",
		cert, key, cert, key, strings.ReplaceAll(more, "CA", ca)), 1)
	if err := os.WriteFile(s.file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return ca, root
}

// healthy waits until the health check, which is told nothing, says that the node is ready.
func (p *process) healthy(s site) {
	p.t.Helper()
	p.until("healthy node", func() bool {
		code, _ := asOperator("INNKEEPER_CONFIG="+s.file, "health")
		return code == terminal.ExitOK
	})
}

func TestCommandsOverTLS(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	ca, _ := s.secured(t, "")
	s.serve(t).healthy(s)
	here, trusts := "INNKEEPER_CONFIG="+s.file, "INNKEEPER_CA_FILE="+ca
	key := []string{"--key", "demo.root:geheim", "--url", s.client}
	status := []string{"cluster", "status", "--admin", s.admin}
	for _, c := range []struct {
		variable string
		args     []string
		code     int
		want     string
	}{
		{"", []string{"health", "--admin", s.admin}, terminal.ExitOK, "healthy"},
		{here, status, terminal.ExitOK, "leader"},
		{here, []string{"apps", "list", "--admin", s.admin}, terminal.ExitOK, "demo"},
		{here, []string{"backup", "--admin", s.admin, filepath.Join(t.TempDir(), "backup")}, terminal.ExitOK, "8 partitions"},
		{here, append([]string{"stats"}, key...), terminal.ExitOK, ""},
		{trusts, status, terminal.ExitOK, "leader"},
		{trusts, []string{"cluster", "status", "--admin", "https://" + s.admin}, terminal.ExitOK, "leader"},
		{trusts, append([]string{"stats"}, key...), terminal.ExitOK, ""},
		{"", append(status, "--ca-file", ca), terminal.ExitOK, "leader"},
		{"", status, terminal.ExitRefused, "this address speaks TLS only; use https://"},
		{"", []string{"cluster", "status", "--admin", "https://" + s.admin}, terminal.ExitRefused, "specify the CA of the node's certificate with --ca-file FILE"},
		{"", append(status, "--ca-file", "/nowhere"), terminal.ExitRefused, "ca_file: there is no file /nowhere"},
		{"", append(status, "--client-cert", ca), terminal.ExitUsage, "--client-cert and --client-key must be used together"},
	} {
		if code, said := asOperator(c.variable, c.args...); code != c.code || !strings.Contains(said, c.want) {
			t.Errorf("%s %v: code %d: %s", c.variable, c.args, code, said)
		}
	}
}

// TestCommandsShowCertificates where the node asks for them. Its health check needs none.
func TestCommandsShowCertificates(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	_, root := s.secured(t, ", client_ca_file: CA")
	s.serve(t).healthy(s)
	here := "INNKEEPER_CONFIG=" + s.file
	if code, said := asOperator(here, "apps", "list", "--admin", s.admin); code != terminal.ExitRefused || !strings.Contains(said, "run commands with --client-cert and --client-key") {
		t.Errorf("without a certificate: code %d: %s", code, said)
	}
	cert, key := root.Issue(t, "operator").Write(t, t.TempDir())
	if code, said := asOperator(here, "apps", "list", "--admin", s.admin, "--client-cert", cert, "--client-key", key); code != terminal.ExitOK || !strings.Contains(said, "demo") {
		t.Errorf("with one: code %d: %s", code, said)
	}
}

func TestConfigCheckOfCertificates(t *testing.T) {
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	ca, root := s.secured(t, "")
	if code, said := asOperator("", "config", "check", s.file); code != terminal.ExitOK {
		t.Errorf("code %d: %s", code, said)
	}
	root.Until(t, "old", time.Now().Add(-time.Hour)).Write(t, filepath.Dir(ca))
	if code, said := asOperator("", "config", "check", s.file); code != terminal.ExitRefused || !strings.Contains(said, "node.tls.cert_file: the certificate in ") {
		t.Errorf("code %d: %s", code, said)
	}
}
