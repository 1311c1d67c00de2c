package terminal

import (
	"io"
	"os"
	"strings"
	"testing"
)

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

func TestEndlessInputIsRefused(t *testing.T) {
	env := Env{Stdin: endless{}}
	if _, err := ReadFileOrStdin(env, "-"); err == nil || !strings.Contains(err.Error(), "more than 64 MiB") {
		t.Errorf("the whole input: %v", err)
	}
	env.Stdin = strings.NewReader(strings.Repeat("x", 200))
	if err := env.EachLine(t.Context(), 100, func([]byte) error { return nil }); err == nil || !strings.Contains(err.Error(), "more than 100 bytes") {
		t.Errorf("a line: %v", err)
	}
}

func TestSignalEndsTheWaitForAPipe(t *testing.T) {
	r, w := io.Pipe()
	defer w.Close()
	signals := make(chan os.Signal, 1)
	signals <- os.Interrupt
	if _, err := ReadFileOrStdin(Env{Stdin: r, Signals: signals}, "-"); err == nil || err.Error() != "interrupted" {
		t.Errorf("got %v", err)
	}
}
