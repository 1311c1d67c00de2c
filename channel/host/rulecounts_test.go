package host

import (
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
)

func TestARuleThatIsLoadedAfterATakeoverGetsTheZeros(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		observer, wanted := &fakeObserver{}, channel.RuleSources(0)
		h := newHouse(t, func(c *Config) {
			c.RuleNotifier = observer
			c.Settings = func(string, string) channel.Settings {
				s := standSettings
				s.Lifecycle, s.RuleSources = true, wanted
				return s
			}
		}).serve(boot1)
		h.attach(boot1, "room", 1)
		time.Sleep(time.Second)
		h.acquire()
		h.snapshot(boot1)
		synctest.Wait()
		wanted = channel.SourceOccupancy
		h.Reconfigure()
		synctest.Wait()
		if changes := observer.take(); len(changes) != 1 || changes[0].What != wanted {
			t.Errorf("the changes are %+v", changes)
		}
	})
}
