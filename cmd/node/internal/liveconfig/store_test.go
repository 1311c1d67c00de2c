package liveconfig

import (
	"encoding/pem"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"innkeeper/cmd/node/config"
)

// TestTargetKeepsItsFiles removes a file that a rule's target had when it was read first.
func TestTargetKeepsItsFiles(t *testing.T) {
	target := httptest.NewTLSServer(nil)
	defer target.Close()
	files := config.TLS{CAFile: filepath.Join(t.TempDir(), "ca.pem")}
	s := New(&config.Config{}, nil, slog.New(slog.DiscardHandler))
	if _, err := s.TargetTLS(files); err == nil {
		t.Fatal("a file that never was there is read")
	}
	if err := os.WriteFile(files.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: target.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	first, err := s.TargetTLS(files)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(files.CAFile); err != nil {
		t.Fatal(err)
	}
	if again, err := s.TargetTLS(files); err != nil || again != first {
		t.Errorf("without its file: %v, %v", again, err)
	}
}
