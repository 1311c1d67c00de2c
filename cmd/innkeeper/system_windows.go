package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/windows"
)

// awaitReaderGone blocks until ctx ends. Windows reports a closed pipe only on the next write.
func awaitReaderGone(ctx context.Context, _ *os.File) { <-ctx.Done() }

func isBrokenPipe(err error) bool {
	return errors.Is(err, windows.ERROR_BROKEN_PIPE) || errors.Is(err, windows.ERROR_NO_DATA) || errors.Is(err, windows.ERROR_PIPE_NOT_CONNECTED)
}

// fileOwner reports no owner, because Windows has no numeric user IDs.
func fileOwner(fs.FileInfo) (uid, gid int, ok bool) { return 0, 0, false }

// monotonicClock returns the time since the system started.
func monotonicClock() time.Duration { return windows.DurationSinceBoot() }

// enableEscapeSequences makes the console interpret colors and cursor movements. It does nothing for redirected output.
func enableEscapeSequences() {
	var mode uint32
	if windows.GetConsoleMode(windows.Stdout, &mode) == nil {
		windows.SetConsoleMode(windows.Stdout, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING)
	}
}
