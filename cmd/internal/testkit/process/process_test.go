package process

import (
	"context"
	"strings"
	"testing"
	"time"
)

func TestOwnProcessIsMeasured(t *testing.T) {
	p, err := Start(t.TempDir()+"/log", "sh", "-c", "echo here; while :; do :; done")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for used := time.Duration(0); used == 0; {
		if used, err = p.CPU(); err != nil || ctx.Err() != nil {
			t.Fatalf("cpu %v, %v", used, err)
		}
	}
	if size, err := p.Memory(); err != nil || size <= 0 {
		t.Errorf("memory %d, %v", size, err)
	}
	p.Stop()
	if _, err := p.CPU(); err == nil || !strings.Contains(err.Error(), "here") {
		t.Errorf("the error of a dead process must show its log: %v", err)
	}
}

func TestParseCPU(t *testing.T) {
	got, err := parseCPU([]byte("12 (a (b) c) S 1 2 3 4 5 6 7 8 9 10 150 50 0 0 20 0 9 0"))
	if err != nil || got != 2*time.Second {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := parseCPU([]byte("12 (a) S 1")); err == nil {
		t.Error("a short line was accepted")
	}
}
