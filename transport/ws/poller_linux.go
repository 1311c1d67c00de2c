package ws

import (
	"bytes"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"innkeeper/cluster/rawsocket"
	"innkeeper/transport/arrivals"
)

// poller watches the sockets that have no read loop, with one epoll instance and one goroutine. The goroutine waits for the epoll
// descriptor through Go's network poller, so it does not block a thread. It consumes pongs itself; any other input restarts the
// socket's read loop. The zero value is ready and starts with the first socket.
type poller struct {
	mu      sync.Mutex
	sockets []*Socket // indexed by file descriptor
	epoll   *os.File
	rc      syscall.RawConn // of epoll
	closed  bool            // also set if the poller could not start
	done    chan struct{}
}

// add starts to watch a socket. If it returns true, the socket's read loop may already have restarted.
func (p *poller) add(s *Socket) (ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.epoll == nil && !p.closed {
		p.closed = !p.start(s.server.Brake)
	}
	if p.closed {
		return false
	}
	s.reader.in.rc.Control(func(fd uintptr) {
		for int(fd) >= len(p.sockets) {
			p.sockets = append(p.sockets, make([]*Socket, max(len(p.sockets), 64))...)
		}
		if ok = p.control(unix.EPOLL_CTL_ADD, fd); ok {
			p.sockets[fd] = s
		}
	})
	return ok
}

// remove stops watching a socket. It returns true if the socket was watched; the caller must then restart its read loop.
func (p *poller) remove(s *Socket) (ok bool) {
	rc := s.reader.in.rc
	if rc == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	rc.Control(func(fd uintptr) {
		if ok = int(fd) < len(p.sockets) && p.sockets[fd] == s; ok {
			p.unregister(fd)
		}
	})
	return ok
}

func (p *poller) unregister(fd uintptr) {
	p.sockets[fd] = nil
	p.control(unix.EPOLL_CTL_DEL, fd)
}

func (p *poller) control(op int, fd uintptr) (ok bool) {
	p.rc.Control(func(epoll uintptr) {
		ok = unix.EpollCtl(int(epoll), op, int(fd), &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLRDHUP, Fd: int32(fd)}) == nil
	})
	return ok
}

func (p *poller) start(brake *arrivals.Brake) bool {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return false
	}
	unix.SetNonblock(fd, true) // makes os.NewFile register it with the network poller
	p.epoll = os.NewFile(uintptr(fd), "epoll")
	if p.rc, err = p.epoll.SyscallConn(); err != nil {
		p.epoll.Close()
		return false
	}
	p.done = make(chan struct{})
	go p.run(brake)
	return true
}

func (p *poller) close() {
	p.mu.Lock()
	running := !p.closed && p.epoll != nil
	p.closed = true
	p.mu.Unlock()
	if running {
		p.epoll.Close()
		<-p.done
	}
}

func (p *poller) run(brake *arrivals.Brake) {
	defer close(p.done)
	events := make([]unix.EpollEvent, 256)
	buf := make([]byte, waitBufferBytes)
	for {
		n := 0
		err := p.rc.Read(func(epoll uintptr) bool {
			n = rawsocket.Events(int(epoll), events)
			return n > 0
		})
		if err != nil {
			return
		}
		brake.Wait()
		for i := range events[:n] {
			if s := p.read(int(events[i].Fd), buf); s != nil {
				go s.resume()
			}
		}
	}
}

// read reads from a ready descriptor. It returns the socket if its read loop has to restart.
func (p *poller) read(fd int, buf []byte) *Socket {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.sockets[fd]
	if s == nil {
		return nil // removed since the event
	}
	n, err := rawsocket.Read(fd, buf)
	if err == syscall.EAGAIN {
		return nil
	}
	if n > 0 {
		s.reader.in.noteReceived(n)
		if onlyPongs(buf[:n]) {
			return nil
		}
		s.reader.in.buffered = bytes.Clone(buf[:n])
	}
	p.unregister(uintptr(fd))
	return s
}
