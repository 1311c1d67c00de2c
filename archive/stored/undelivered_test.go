package stored

import (
	"testing"

	"innkeeper/archive"
	"innkeeper/channel"
)

// The new owner has only the publish that it has accepted itself, because its fetch is still waiting.
func TestCursorSkipsNothingThatIsStillOnAnotherDisk(t *testing.T) {
	onlyForRules := channel.Persist{Age: archive.BacklogAge, UntilSent: true}
	w := newWorld(t)
	a := w.start("a")
	a.Prepare(onlyForRules)
	w.joins("a", 0)
	for n := 1; n <= 3; n++ {
		w.publishForRules("a", onlyForRules, n)
	}
	w.await("cursor", func(done func()) { a.Write(lobby, onlyForRules, []channel.Stored{{At: w.at(1), Sent: true}}, done) })

	c := w.start("c")
	defer w.stop("a", "c")
	c.Prepare(onlyForRules)
	w.occupySlots("c")
	w.joins("c", 10, "a")
	w.publishForRules("c", onlyForRules, 11)

	if cursor := c.Sent(lobby); w.at(1).Less(cursor) {
		t.Errorf("the cursor %v skips messages 2 and 3", cursor)
	}
	complete := c.Undelivered(1, 0, 1, func(u channel.Undelivered) {
		if w.at(1).Less(u.Cursor) {
			t.Errorf("the scan's cursor %v skips messages 2 and 3", u.Cursor)
		}
	})
	if complete {
		t.Error("the scan is complete before the fetch")
	}
	w.eventually("located source", func() bool { _, err := c.uncopiedFrom(lobby); return err == nil })
	if at, err := c.RulePosition(lobby, 7); err != nil || at != w.at(1) {
		t.Errorf("a rule continues after %v (%v), want message 1", at, err)
	}
}
