package arrivals

import (
	"net"
	"runtime"
)

// Listener accepts clients one by one, each when the node has nothing better to do.
type Listener struct {
	net.Listener
	Brake *Brake
}

// Accept implements net.Listener. Clients that have given up meanwhile are left out.
func (l Listener) Accept() (net.Conn, error) {
	for {
		// The scheduler puts a goroutine that yields behind all others that can run: those that keep the node in its cluster,
		// and those that serve the clients that were accepted before.
		runtime.Gosched()
		l.Brake.Wait()
		c, err := l.Listener.Accept()
		if err != nil || !gone(c) {
			return c, err
		}
		c.Close()
	}
}
