package host

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
)

// TestNewOwnerKeepsLifecycle moves a partition with a channel that is held, one that was published to and one that was both
// occupied and left: nothing is announced again, and what is over is.
func TestNewOwnerKeepsLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHouse(t, func(c *Config) {
			c.Settings = func(string, string) channel.Settings {
				s := standSettings
				s.Lifecycle = true
				return s
			}
		}).serve(boot1)
		h.attach(boot1, "held", 1)
		h.publish(boot1, "posted", 1)
		h.attach(boot1, "left", 1)
		time.Sleep(time.Second)
		h.attach(boot1, "left", 0)
		time.Sleep(time.Second)
		before := h.log.said()
		for _, want := range []string{"opened held; ", "occupied held; ", "opened posted; ", "opened left; ", "occupied left; "} {
			if !strings.Contains(before, want) {
				t.Fatalf("in the log: %q, want %q in it", before, want)
			}
		}
		h.acquire() // a new epoch: another owner, as far as the log and the gateways are concerned
		h.snapshot(boot1, h.reg(boot1, "held", 1, false))
		time.Sleep(10 * time.Second)
		h.said(before + "vacated left; ")
		time.Sleep(time.Minute)
		h.attach(boot1, "held", 0)
		time.Sleep(30 * time.Second)
		after := strings.TrimPrefix(h.log.said(), before+"vacated left; ")
		for _, want := range []string{"closed posted; ", "closed left; "} {
			if !strings.Contains(after, want) {
				t.Errorf("in the log afterwards: %q, want %q in it", after, want)
			}
		}
		time.Sleep(time.Minute)
		if !strings.HasSuffix(h.log.said(), "vacated held; closed held; ") || h.activations() != 0 {
			t.Errorf("in the log: %q, %d actors", h.log.said(), h.activations())
		}
	})
}

// TestNextOwnerTellsCounts ends a term before anybody has accepted that a channel is empty, and another one after.
func TestNextOwnerTellsCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		observer := &fakeObserver{}
		h := newHouse(t, func(c *Config) {
			c.RuleNotifier = observer
			c.Settings = func(string, string) channel.Settings {
				s := standSettings
				s.Lifecycle, s.ClosedWaits, s.RuleSources = true, true, channel.SourceOccupancy
				return s
			}
		}).serve(boot1)
		expect := func(what string, news int) {
			t.Helper()
			n := observer.take()
			if len(n) != news || news > 0 && (n[0].Name != "room" || n[0].What != channel.SourceOccupancy) {
				t.Fatalf("%s: %+v", what, n)
			}
		}
		own := func() {
			h.acquire()
			h.snapshot(boot1)
		}
		h.attach(boot1, "room", 1)
		expect("before the log knows of it", 0)
		time.Sleep(time.Second)
		expect("attached", 1)
		h.Counted(0, h.epoch, "app", "room", frame.Counts{1, 1})
		h.attach(boot1, "room", 0)
		expect("detached", 1)
		time.Sleep(10 * time.Minute)
		if said := h.log.said(); strings.Contains(said, "closed") {
			t.Fatalf("in the log: %s", said)
		}
		own()
		expect("the next owner", 1)
		h.Counted(0, h.epoch-1, "app", "room", frame.Counts{}) // late
		time.Sleep(10 * time.Minute)
		own()
		expect("another one", 1)
		h.Counted(0, h.epoch, "app", "room", frame.Counts{})
		time.Sleep(10 * time.Minute)
		if said := h.log.said(); !strings.Contains(said, "closed room") {
			t.Fatalf("in the log: %s", said)
		}
		own()
		expect("when all have heard", 0)
		if n := h.activations(); n != 0 {
			t.Errorf("%d actors are left", n)
		}
	})
}

// A rule that is taken away is owed nothing: what waited for its target alone is closed.
func TestRuleThatIsGoneHoldsNothingOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wanted := channel.SourceOccupancy
		h := newHouse(t, func(c *Config) {
			c.RuleNotifier = &fakeObserver{}
			c.Settings = func(string, string) channel.Settings {
				s := standSettings
				s.Lifecycle, s.ClosedWaits, s.RuleSources = wanted != 0, wanted != 0, wanted
				return s
			}
		}).serve(boot1)
		h.attach(boot1, "room", 1)
		time.Sleep(time.Second)
		h.Counted(0, h.epoch, "app", "room", frame.Counts{1, 1})
		h.attach(boot1, "room", 0)
		time.Sleep(10 * time.Minute)
		before := h.log.said()
		synctest.Wait()
		wanted = 0
		h.Reconfigure()
		time.Sleep(time.Second)
		synctest.Wait()
		if after := h.log.said(); strings.Contains(before, "closed room") || !strings.Contains(after, "closed room") || h.activations() != 0 {
			t.Errorf("%q, then %q; %d actors are left", before, after, h.activations())
		}
	})
}
