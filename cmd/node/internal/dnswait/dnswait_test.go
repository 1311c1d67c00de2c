package dnswait

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestWhatIsWaitedFor(t *testing.T) {
	unresolved := &net.DNSError{Err: "no such host", Name: "node-0", IsNotFound: true}
	for _, c := range []struct {
		addr string
		err  error
		want bool
	}{
		{"node-0:80", unresolved, true},
		{"node-0:80", &net.OpError{Op: "listen", Err: syscall.EADDRNOTAVAIL}, true},
		{"node-0:80", syscall.EADDRINUSE, false},
		{"192.0.2.1:80", syscall.EADDRNOTAVAIL, false},
		{":80", syscall.EADDRNOTAVAIL, false},
		{"node-0", unresolved, false},
		{"node-0:80", nil, false},
	} {
		var e Error
		if got := e.Add(c.addr, c.err, nil); got != c.want || (e.Len() == 1) != c.want {
			t.Errorf("%s, %v: %v, want %v", c.addr, c.err, got, c.want)
		}
	}
}

// TestWait: the name resolves, but stands for an address of another machine for a while.
func TestWait(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	if _, err := net.LookupHost("localhost"); err != nil { // the first lookup creates global state, which must not belong to the bubble
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		var e Error
		e.Add("localhost:80", syscall.EADDRNOTAVAIL, func(string) (net.Listener, error) {
			if tries++; tries < 3 {
				return nil, syscall.EADDRNOTAVAIL
			}
			return nil, errors.New("in use") // is not the name's fault
		})
		began := time.Now()
		if !e.Wait(t.Context(), log) || tries != 3 || time.Since(began) != 3*every {
			t.Errorf("%d tries within %v", tries, time.Since(began))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if e.Wait(ctx, log) {
			t.Error("it waits longer than it may")
		}
	})
}
