package host

import (
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/replication"
)

// When all replicas of a partition are lost soon after repartitioning, the next owner starts from the history of the previous layout.
// The presence set in that history is outdated.
func TestPreviousLayoutDoesNotRestoreMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = "room"
		h := newCutHouse(t, 8)
		send := func(m frame.ToOwner) []frame.ToGateway {
			h.FromGateway(boot1, h.part(room), h.epoch, m)
			time.Sleep(50 * time.Millisecond)
			return h.in.take(boot1)
		}
		expect := func(when string, want int) {
			t.Helper()
			for _, f := range send(&frame.PresenceQuery{App: "app", Name: room}) {
				if page, ok := f.(*frame.PresencePage); ok && page.Refusal == frame.Accepted {
					if len(page.Members) != want {
						t.Fatalf("%s: the members are %v, want %d", when, page.Members, want)
					}
					return
				}
			}
			t.Fatalf("%s: the presence query was not answered", when)
		}
		h.registerAll(h.epoch)
		send(&frame.PresenceChange{App: "app", Name: room, ConnID: "c1", ID: "c1:0", Members: []frame.Member{{Action: frame.Enter, ClientID: "ada"}}})

		h.cut(16)
		h.Layout(h.table)
		h.own(h.table.Began)
		h.registerAll(h.epoch)
		expect("after repartitioning", 1)
		time.Sleep(connectionGrace)
		expect("after the grace period", 0)

		part, lost := h.part(room), h.epoch+1
		h.Release(part, h.epoch)
		h.log.mu.Lock()
		h.log.records[[2]uint64{h.table.Began, uint64(part)}] = replication.Record{Epoch: lost, InSync: []replication.Replica{{GatewayID: boot2}}}
		h.log.mu.Unlock()
		h.own(lost + 1)
		h.registerAll(h.epoch)
		expect("after losing all replicas", 0)

		// A replica derives its set from the history, which must therefore end with the leave.
		h.cut(32)
		h.Layout(h.table)
		h.own(h.table.Began)
		h.registerAll(h.epoch)
		expect("after the history was copied", 0)
	})
}

// The first term of a layout assembles its history before the gateways have registered. If it ends then, the previous layout is still current.
func TestTermThatNeverServedDoesNotOutdateThePreviousLayout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = "room"
		h := newCutHouse(t, 8)
		h.registerAll(h.epoch)
		enter := []frame.Member{{Action: frame.Enter, ClientID: "ada"}}
		h.FromGateway(boot1, h.part(room), h.epoch, &frame.PresenceChange{App: "app", Name: room, ConnID: "c1", ID: "c1:0", Members: enter})
		synctest.Wait()

		h.cut(16)
		h.Layout(h.table)
		h.own(h.table.Began)
		synctest.Wait()
		for part := range uint32(16) {
			h.Release(part, h.epoch)
		}
		h.own(h.epoch + 1)
		h.registerAll(h.epoch)

		h.in.take(boot1)
		h.FromGateway(boot1, h.part(room), h.epoch, &frame.PresenceQuery{App: "app", Name: room})
		synctest.Wait()
		if page := one[*frame.PresencePage](h.house, boot1); len(page.Members) != 1 {
			t.Errorf("got %+v, want the member ada", page)
		}
	})
}
