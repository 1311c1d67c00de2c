package process

import (
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
)

// Most systems take the ports of outgoing connections from 32768 up. A port from there could be gone by the time the
// process listens, or be taken while the process is down between a kill and its restart.
//
// For the same reason each process that asks for ports has blocks of its own: a port that was found free is listened on a moment
// later, and tests of several packages run at the same time. The first port of a block is kept while its process lives; who can
// listen on it has the block.
const (
	first, blocks = 20000, 120
	blockSize     = 100
)

var (
	mu    sync.Mutex
	claim []net.Listener // first ports of this process's blocks
	left  []int          // ports of these blocks that were not given yet
)

// FreePorts returns n ports of 127.0.0.1 on which nobody listens, over TCP or UDP.
func FreePorts(n int) (found []int, err error) {
	mu.Lock()
	defer mu.Unlock()
	for len(found) < n {
		if len(left) == 0 && !claimBlock() {
			return nil, errors.New("no free ports on 127.0.0.1 between " + strconv.Itoa(first) + " and " + strconv.Itoa(first+blocks*blockSize))
		}
		if p := left[0]; free(p) {
			found = append(found, p)
		}
		left = left[1:]
	}
	return found, nil
}

// claimBlock adds the ports of a block that no other process has.
func claimBlock() bool {
	if len(claim) > blocks/2 { // the first ones have long been used
		for _, l := range claim {
			l.Close()
		}
		claim = nil
	}
	for _, i := range rand.Perm(blocks) {
		begin := first + i*blockSize
		if l, err := net.Listen("tcp", address(begin)); err == nil {
			claim = append(claim, l)
			for p := begin + 1; p < begin+blockSize; p++ {
				left = append(left, p)
			}
			return true
		}
	}
	return false
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func free(port int) bool {
	l, err := net.Listen("tcp", address(port))
	if err != nil {
		return false
	}
	l.Close()
	u, err := net.ListenPacket("udp", address(port))
	if err != nil {
		return false
	}
	u.Close()
	return true
}
