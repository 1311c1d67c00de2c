package link

import (
	"io"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"
)

func TestHealth(t *testing.T) {
	const ms = time.Millisecond
	refused := &os.SyscallError{Syscall: "connect", Err: syscall.ECONNREFUSED}
	type step func(h *health)
	linked := func(h *health) { h.linked("b1") }
	broke := func(h *health) { h.broke() }
	dialed := func(at time.Duration, err error) step { return func(h *health) { h.dialed(err, at) } }
	for _, tc := range []struct {
		name  string
		steps []step
		gone  bool
	}{
		{"never linked", []step{dialed(0, refused), dialed(900*ms, refused)}, false},
		{"refused for long", []step{linked, broke, dialed(0, refused), dialed(300*ms, refused)}, true},
		{"not long enough", []step{linked, broke, dialed(0, refused), dialed(299*ms, refused)}, false},
		{"once only", []step{linked, broke, dialed(0, refused)}, false},
		{"a timeout between", []step{linked, broke, dialed(0, refused), dialed(100*ms, os.ErrDeadlineExceeded), dialed(200*ms, refused), dialed(400*ms, refused)}, false},
		{"somebody answers", []step{linked, broke, dialed(0, refused), dialed(200*ms, io.EOF), dialed(400*ms, io.EOF)}, false},
		{"back again", []step{linked, broke, dialed(0, refused), dialed(300*ms, refused), linked}, false},
		{"back and gone again", []step{linked, broke, dialed(0, refused), dialed(300*ms, refused), linked, broke, dialed(500*ms, refused)}, false},
		{"only timeouts", []step{linked, broke, dialed(0, os.ErrDeadlineExceeded), dialed(900*ms, os.ErrDeadlineExceeded)}, false},
	} {
		var h health
		for _, s := range tc.steps {
			s(&h)
		}
		if got := h.gone(300 * ms); got != tc.gone {
			t.Errorf("%s: gone %v", tc.name, got)
		}
	}
}

func TestFlapDamper(t *testing.T) {
	var d flapDamper
	now := time.Unix(1e9, 0)
	probes := func() (n int) {
		d.failed(now)
		d.probed(true, now)
		d.probed(false, now)
		for n = 1; !d.probed(true, now); n++ {
		}
		return n
	}
	var got []int
	for range 7 {
		got = append(got, probes())
	}
	now = now.Add(relapseWithin)
	if got, want := append(got, probes()), []int{10, 20, 40, 80, 160, 320, 320, 10}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
