//go:build unix

package terminal

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// pipeLook is how often a waiting command checks whether its output is still read.
const pipeLook = 200 * time.Millisecond

// awaitReaderGone blocks until the read end of a pipe is closed or ctx ends.
func awaitReaderGone(ctx context.Context, pipe *os.File) {
	for ctx.Err() == nil {
		fds := []unix.PollFd{{Fd: int32(pipe.Fd())}}
		if n, _ := unix.Poll(fds, int(pipeLook.Milliseconds())); n > 0 && fds[0].Revents != 0 {
			return
		}
	}
}

func isBrokenPipe(err error) bool { return errors.Is(err, syscall.EPIPE) }

// EnableEscapeSequences does nothing, because Unix terminals always interpret them.
func EnableEscapeSequences() {}
