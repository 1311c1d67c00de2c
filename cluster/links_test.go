package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestReleasedKinds: a node of the previous release without a mirror answers these reserved kinds of requests. Any other kind needs a feature level.
func TestReleasedKinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.end()
		c := w.start("n1", 1)
		for kind := kindReserved; kind < 256; kind++ {
			old, ungated := kind <= 0xf5 || kind == 0xf9 || kind == 0xfd, c.Understands("unknown", byte(kind))
			if known := c.links.RequestHandler(byte(kind)) != nil; known != old && ungated {
				t.Errorf("kind %#x is handled: %v; by released nodes: %v. A new kind needs a level", kind, known, old)
			}
		}
	})
}

func BenchmarkLeaseHeld(b *testing.B) {
	c := &Cluster{self: newLocalMember(newEnv(b.Context(), Config{Boottime: newBootClock().now}))}
	c.self.lease.grant(c.self.lease.ask(boottime()), time.Hour)
	for b.Loop() {
		if !c.LeaseHeld() {
			b.Fatal("not held")
		}
	}
}
