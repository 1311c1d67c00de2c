package memnet

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

func TestFirewall(t *testing.T) {
	for _, tc := range []struct {
		rule        Rule
		dial        error
		sent, reply bool // whether bytes of an established connection arrive
	}{
		{Accept, nil, true, true},
		{DropSent, context.DeadlineExceeded, false, true},
		{DropReplies, context.DeadlineExceeded, true, false},
		{DropNew, context.DeadlineExceeded, true, true},
		{RejectSent, syscall.ECONNREFUSED, false, true},
	} {
		bubble(t, func(t *testing.T, n *Network) {
			client, server := pair(t, n)
			addr := client.RemoteAddr().(*net.TCPAddr)
			n.Firewall(ipA, ipB, uint16(addr.Port), tc.rule)
			if reply, sent := arrives(t, server, client), arrives(t, client, server); sent != tc.sent || reply != tc.reply {
				t.Errorf("%q: sent bytes arrive: %v, replies: %v", tc.rule, sent, reply)
			}
			dial := func(from, to string, port int) error {
				target := (&net.TCPAddr{IP: net.ParseIP(to), Port: port}).String()
				n.Host(to).Listen(target) // fails if the port has a listener already
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_, err := n.Host(from).Dial(ctx, target)
				return err
			}
			if err := dial(ipA, ipB, addr.Port); !errors.Is(err, tc.dial) {
				t.Errorf("%q: a dial returns %v, want %v", tc.rule, err, tc.dial)
			}
			if err := errors.Join(dial(ipA, ipB, addr.Port+1), dial(ipB, ipA, addr.Port)); err != nil {
				t.Errorf("%q affects another port, or the other host's dials: %v", tc.rule, err)
			}
		})
	}
}

func arrives(t *testing.T, from, to net.Conn) bool {
	from.Write([]byte("x")) // a failure shows in the read
	to.SetReadDeadline(time.Now().Add(time.Second))
	_, err := to.Read(make([]byte, 1))
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal(err)
	}
	return err == nil
}
