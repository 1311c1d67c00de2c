package raftnet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
)

// TestOrderlyStopIsNoWarning: what raft says when this node or another one stops is not worth a warning.
func TestOrderlyStopIsNoWarning(t *testing.T) {
	for level, errs := range map[string][]error{
		"DEBUG": {fmt.Errorf("read: %w", net.ErrClosed), fmt.Errorf("dial: %w", context.Canceled)},
		"INFO":  {io.EOF, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, &net.OpError{Op: "read", Err: syscall.ECONNRESET}, fmt.Errorf("dial node n2: %w", ErrNoServer)},
		"WARN":  {errors.New("i/o timeout"), nil},
	} {
		for _, err := range errs {
			var b bytes.Buffer
			log := NewLogger(slog.New(slog.NewTextHandler(&b, &slog.HandlerOptions{Level: slog.LevelDebug})))
			log.Error("failed to heartbeat to", "peer", "n2", "error", err)
			if !strings.Contains(b.String(), "level="+level) {
				t.Errorf("%v: want %s, got %s", err, level, b.String())
			}
		}
	}
	var b bytes.Buffer
	NewLogger(slog.New(slog.NewTextHandler(&b, nil))).Error("peer has newer term, stopping replication", "peer", "n2")
	if !strings.Contains(b.String(), "level=INFO") {
		t.Errorf("a leader that was replaced: got %s", b.String())
	}
}
