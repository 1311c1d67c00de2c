package terminal

import (
	"context"
	"fmt"
	"os"

	"github.com/mattn/go-isatty"
)

// fileOf is the file behind an output or input, nil for none.
func fileOf(stream any) *os.File {
	if e, ok := stream.(*escaper); ok {
		stream = e.to
	}
	if o, ok := stream.(*Output); ok {
		stream = o.To
	}
	f, _ := stream.(*os.File)
	return f
}

// WhileRead returns a context that is canceled by the first signal, or when the reader of a piped output exits, as "| head" does.
func (env Env) WhileRead() (context.Context, context.CancelFunc) {
	ctx, cancel := env.UntilSignal()
	f := fileOf(env.Stdout)
	if f == nil {
		return ctx, cancel
	}
	if info, err := f.Stat(); err != nil || info.Mode()&os.ModeNamedPipe == 0 {
		return ctx, cancel
	}
	go func() {
		awaitReaderGone(ctx, f)
		cancel()
	}()
	return ctx, cancel
}

// IsTerminal reports whether a stream is a terminal.
func IsTerminal(out any) bool {
	f := fileOf(out)
	return f != nil && isatty.IsTerminal(f.Fd())
}

// Hint writes a line to standard error if that is a terminal.
func (env Env) Hint(format string, args ...any) {
	if IsTerminal(env.Stderr) {
		fmt.Fprintf(env.Stderr, format+"\n", args...)
	}
}

// Paint gives text a colour (an SGR code) on a terminal, unless NO_COLOR forbids it. The result must be written to Raw(env.Stdout).
func (env Env) Paint(code, text string) string {
	if text == "" || env.Variable("NO_COLOR") != "" || env.Variable("TERM") == "dumb" || !IsTerminal(env.Stdout) {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

// Colours.
const (
	Dim    = "2"
	Red    = "31"
	Green  = "32"
	Yellow = "33"
	Cyan   = "36"
)
