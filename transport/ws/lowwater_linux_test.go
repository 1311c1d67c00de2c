package ws

import (
	"bufio"
	"net"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestLowWater(t *testing.T) {
	if !lowWaterWakes() {
		t.Skip("needs Linux 4.18")
	}
	t.Run("plain", func(t *testing.T) {
		client, p := connectPeer(t)
		checkLowWater(t, client, p)
	})
	overTLS(t, func(t *testing.T, client tlsClient, p *echoPeer) { checkLowWater(t, client, p) })
}

func checkLowWater(t *testing.T, client net.Conn, p *echoPeer) {
	const mark = 1000
	replies := bufio.NewReader(client)
	expect := func(want string) {
		t.Helper()
		if _, got, err := readServerFrame(replies); err != nil || string(got) != want {
			t.Fatalf("got %.20q, %v; want %.20q", got, err, want)
		}
	}
	p.Start()
	eventually(t, "the socket is parked", p.parked)
	if !p.SetLowWater(mark) {
		t.Fatal("the mark was not set")
	}
	client.Write(clientFrame(OpText, strings.Repeat("y", mark))) // the poller's first read of TLS leaves less than the mark
	expect(strings.Repeat("y", mark))
	eventually(t, "the socket is parked again", p.parked)
	client.Write(clientFrame(OpText, "waits"))
	eventually(t, "the kernel holds input without reporting it", func() (held bool) {
		p.reader.in.rc.Control(func(fd uintptr) {
			unread, _ := unix.IoctlGetInt(int(fd), unix.SIOCINQ)
			ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
			held = unread > 0 && ready == 0
		})
		return held
	})
	p.SetLowWater(1)
	expect("waits")
	for range 4 * busyWakeups { // the read loop soon blocks instead of parking
		p.SetLowWater(mark)
		client.Write(clientFrame(OpText, "token"))
		p.SetLowWater(1)
		expect("token")
	}
	p.SetLowWater(mark)
	client.Write(clientFrame(OpText, strings.Repeat("x", mark)))
	expect(strings.Repeat("x", mark))
	client.Close()
	err := <-p.ended
	p.ended <- err // overTLS also waits for it
	if p.SetLowWater(1) {
		t.Error("the mark was set on a closed socket")
	}
}
