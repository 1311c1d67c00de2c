package terminal

import (
	"context"
	"errors"
	"os"

	"golang.org/x/sys/windows"
)

// awaitReaderGone blocks until ctx ends. Windows reports a closed pipe only on the next write.
func awaitReaderGone(ctx context.Context, _ *os.File) { <-ctx.Done() }

func isBrokenPipe(err error) bool {
	return errors.Is(err, windows.ERROR_BROKEN_PIPE) || errors.Is(err, windows.ERROR_NO_DATA) || errors.Is(err, windows.ERROR_PIPE_NOT_CONNECTED)
}

// EnableEscapeSequences makes the console interpret colors and cursor movements. It does nothing for redirected output.
func EnableEscapeSequences() {
	var mode uint32
	if windows.GetConsoleMode(windows.Stdout, &mode) == nil {
		windows.SetConsoleMode(windows.Stdout, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING)
	}
}
