package events

import (
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
)

func withMembers(r *dispatch.Rule) { r.Members = &dispatch.Members{ID: "members"} }

// joinAndLeave causes the four events of one user's visit.
func (w *stateWorld) joinAndLeave(channel string) (seqs []uint64) {
	for _, kind := range []dispatch.Kind{dispatch.Occupied, dispatch.MemberAdded, dispatch.MemberRemoved, dispatch.Vacated} {
		seqs = append(seqs, w.log.add(dispatch.Event{Channel: channel, Kind: kind}))
	}
	return seqs
}

// separately returns the two rules that together send what the rule of the world sends.
func (w *stateWorld) separately() []dispatch.Rule {
	state := w.rule
	state.Members = nil
	return []dispatch.Rule{state, *w.rule.MemberPart()}
}

func TestMemberEventsShareTheOrderOfTheirChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStateWorld(t, withMembers, func(r *dispatch.Rule) { r.Batch = 1 })
		w.delayNext(time.Second, 0)
		want := w.joinAndLeave("room")
		rest(5 * time.Second)
		if got := w.seqs(); !slices.Equal(got, want) || w.log.cursor("demo/state") != 4 || w.log.cursor("demo/members") != 4 {
			t.Errorf("the target has received %v, and the cursors are %v", got, w.log.Cursors())
		}
	})
}

func TestParkedEventsSurviveJoiningAndSeparatingTheParts(t *testing.T) {
	for _, joinedFirst := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newStateWorld(t, withMembers)
			before, after := w.separately(), []dispatch.Rule{w.rule}
			if joinedFirst {
				before, after = after, before
			}
			w.replace(before...)
			w.sink.set(func(_ *http.Request, events []received) (*http.Response, error) {
				if slices.ContainsFunc(events, func(e received) bool { return e.Channel == "bad" }) {
					return reply(http.StatusBadRequest, ""), nil
				}
				return reply(http.StatusOK, ""), nil
			})
			want := w.joinAndLeave("bad")
			rest(time.Second)
			w.joinAndLeave("good")
			rest(time.Minute)
			if w.log.cursor("demo/state") != 8 || w.log.cursor("demo/members") != 8 {
				t.Fatalf("the cursors are %v", w.log.Cursors())
			}
			w.sink.set(w.answer)
			w.replace(after...)
			rest(time.Minute)
			got := w.seqs()
			if joinedFirst {
				slices.Sort(got)
			}
			if rows, _ := w.store.Rows(ParkedTable); !slices.Equal(got, want) || len(rows) > 0 {
				t.Errorf("joined first: %t; the target has received %v, and %d rows remain", joinedFirst, got, len(rows))
			}
		})
	}
}

func TestAnAddedPartBeginsWithTheNextEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStateWorld(t)
		w.sink.set(always(http.StatusServiceUnavailable, ""))
		w.joinAndLeave("room")
		rest(time.Second)
		w.rule.Members = &dispatch.Members{ID: "members", After: 4}
		w.replace(w.rule)
		w.sink.set(w.answer)
		w.joinAndLeave("room")
		rest(time.Minute)
		if got := w.seqs(); !slices.Equal(got, []uint64{1, 4, 5, 6, 7, 8}) {
			t.Errorf("the target has received %v", got)
		}
		w.replace(w.separately()[0])
		if _, left := w.log.Cursor("demo/members"); left {
			t.Error("the removed part has left its cursor")
		}
	})
}
