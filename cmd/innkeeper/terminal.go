package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"unicode"

	"github.com/mattn/go-isatty"
)

// fileOf is the file behind an output or input, nil for none.
func fileOf(stream any) *os.File {
	if o, ok := stream.(*output); ok {
		stream = o.to
	}
	f, _ := stream.(*os.File)
	return f
}

// whileRead is a context that ends with the first signal, and when the reader of a piped output is gone, as behind "| head":
// a command that waits would notice only with its next line.
func (w world) whileRead() (context.Context, context.CancelFunc) {
	ctx, cancel := w.untilSignal()
	f := fileOf(w.stdout)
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

// tty tells whether a person reads an output as it comes.
func tty(out any) bool {
	f := fileOf(out)
	return f != nil && isatty.IsTerminal(f.Fd())
}

// hint tells a person something beside the result. Scripts do not get it.
func (w world) hint(format string, args ...any) {
	if tty(w.stderr) {
		fmt.Fprintf(w.stderr, format+"\n", args...)
	}
}

// number is a number of things, in words.
func number(n int, one string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %ss", n, one)
}

// paint gives text a colour (an SGR code) on a terminal, unless NO_COLOR forbids it.
func (w world) paint(code, text string) string {
	if text == "" || w.variable("NO_COLOR") != "" || w.variable("TERM") == "dumb" || !tty(w.stdout) {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

// Colours.
const (
	dim    = "2"
	red    = "31"
	green  = "32"
	yellow = "33"
	cyan   = "36"
)

// writeJSON writes a value as indented JSON.
func writeJSON(out io.Writer, v any) error {
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// escaped is text in one line that does nothing to a terminal.
func escaped(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsGraphic(r) {
			b.WriteRune(r)
			continue
		}
		b.WriteString(strings.Trim(strconv.QuoteRuneToGraphic(r), "'"))
	}
	return b.String()
}

// harmless is escaped text that keeps its lines.
func harmless(text string) string {
	lines := strings.Split(text, "\n")
	for i := range lines {
		lines[i] = escaped(lines[i])
	}
	return strings.Join(lines, "\n")
}
