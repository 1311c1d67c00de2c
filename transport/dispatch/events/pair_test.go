package events

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/dispatch"
)

var visitKinds = []dispatch.Kind{dispatch.MemberAdded, dispatch.Occupied, dispatch.MemberRemoved, dispatch.Vacated}

// pairWorld has the state rule and the member rule of one receiver, with the defaults of a Pusher webhook.
type pairWorld struct {
	t      *testing.T
	log    *fakeLog
	config Config
	leader *Dispatcher

	mu       sync.Mutex
	events   map[uint64]dispatch.Event
	status   func(e dispatch.Event) int // called with mu held; 0 accepts the event
	accepted map[string][]uint64        // by channel, without repeats
}

func newPairWorld(t *testing.T, batch int) *pairWorld {
	w := &pairWorld{t: t, log: newFakeLog(), events: map[uint64]dispatch.Event{}, accepted: map[string][]uint64{}}
	state := rule()
	state.Receiver, state.Batch, state.Timeout = "hook", batch, 15*time.Second
	members := state
	members.ID, members.Source, members.Channels = "members", dispatch.SourceChannelMembers, regexp.MustCompile("^presence:")
	sink := &fakeSink{}
	sink.set(w.answer)
	w.config = Config{Log: w.log, Parked: tablestest.New(), Client: clientOf(sink), Rules: []dispatch.Rule{state, members}}
	w.elect()
	return w
}

func (w *pairWorld) elect() {
	if w.leader != nil {
		w.leader.Close()
	}
	w.leader = build(w.t, w.config)
	w.leader.Lead(true)
	synctest.Wait()
}

func (w *pairWorld) answer(_ *http.Request, events []received) (*http.Response, error) {
	time.Sleep(rand.N(40 * time.Millisecond))
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range events {
		if w.status != nil && w.status(w.events[e.Seq]) != 0 {
			return reply(w.status(w.events[e.Seq]), ""), nil
		}
	}
	for _, e := range events {
		if !slices.Contains(w.accepted[e.Channel], e.Seq) {
			w.accepted[e.Channel] = append(w.accepted[e.Channel], e.Seq)
		}
	}
	return reply(http.StatusOK, "{}"), nil
}

// fail makes the receiver respond with a status to some kinds of events.
func (w *pairWorld) fail(status int, kinds ...dispatch.Kind) {
	w.respond(func(e dispatch.Event) int {
		if slices.Contains(kinds, e.Kind) {
			return status
		}
		return 0
	})
}

func (w *pairWorld) respond(status func(dispatch.Event) int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.status = status
}

func rooms(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("presence:room", i))
	}
	return names
}

func (w *pairWorld) add(channels []string, kinds ...dispatch.Kind) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range channels {
		for _, kind := range kinds {
			e := dispatch.Event{Channel: name, Kind: kind}
			w.events[w.log.add(e)] = e
		}
	}
}

// expect checks the kinds of events that the receiver has accepted for each channel, in their order.
func (w *pairWorld) expect(channels []string, kinds ...dispatch.Kind) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	var wrong []string
	for _, name := range channels {
		var got []dispatch.Kind
		for _, seq := range w.accepted[name] {
			got = append(got, w.events[seq].Kind)
		}
		if !slices.Equal(got, kinds) {
			wrong = append(wrong, fmt.Sprint(name, got))
		}
	}
	if len(wrong) > 0 {
		w.t.Errorf("%d of %d channels have not received %v, such as %s", len(wrong), len(channels), kinds, wrong[0])
	}
}

func TestMemberAndStateEventsArriveInOneOrder(t *testing.T) {
	for _, batch := range []int{1, 100} {
		synctest.Test(t, func(t *testing.T) {
			w, twice := newPairWorld(t, batch), slices.Concat(visitKinds, visitKinds)
			w.add(rooms(60), twice...)
			rest(5 * time.Second)
			w.expect(rooms(60), twice...)
		})
	}
}

func TestOneOrderHoldsBeyondTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPairWorld(t, 1)
		w.config.Window = 8
		w.elect()
		for _, kind := range visitKinds {
			w.add(rooms(60), kind)
		}
		rest(20 * time.Second)
		w.expect(rooms(60), visitKinds...)
	})
}

func TestOneOrderSurvivesAnOutage(t *testing.T) {
	for _, status := range []int{http.StatusServiceUnavailable, http.StatusInternalServerError, http.StatusNotFound} {
		for _, failover := range []bool{false, true} {
			t.Run(fmt.Sprint(status, failover), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newPairWorld(t, 1)
					w.add(rooms(60), visitKinds[:2]...)
					rest(5 * time.Second)
					w.fail(status, visitKinds...)
					w.add(rooms(60), visitKinds[2:]...)
					rest(5 * time.Minute)
					if failover {
						w.elect()
					}
					// The outage must not end between a failure and the probe that follows it.
					for attempts := -1; attempts != w.attempts(); rest(100 * time.Millisecond) {
						attempts = w.attempts()
					}
					w.respond(nil)
					w.add([]string{"other"}, dispatch.Occupied)
					rest(time.Minute)
					w.expect(rooms(60), visitKinds...)
				})
			})
		}
	}
}

func (w *pairWorld) attempts() (n int) {
	for _, r := range w.leader.Status().Rules {
		n += int(r.Attempts)
	}
	return n
}

func TestAFailingMemberEventDelaysVacatedForABoundedTime(t *testing.T) {
	for _, status := range []int{http.StatusBadRequest, http.StatusGone, http.StatusInternalServerError, http.StatusServiceUnavailable} {
		for _, n := range []int{1, 200} {
			t.Run(fmt.Sprint(status, "/", n), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newPairWorld(t, 1)
					w.add(rooms(n), visitKinds[:2]...)
					rest(5 * time.Second)
					w.fail(status, dispatch.MemberRemoved)
					w.add(rooms(n), visitKinds[2:]...)
					w.add([]string{"public"}, dispatch.Occupied)
					rest(overtakeAfter - time.Second)
					w.expect([]string{"public"}, dispatch.Occupied)
					w.expect(rooms(n), visitKinds[:2]...)
					rest(2*overtakeAfter + 5*time.Second)
					w.expect(rooms(n), dispatch.MemberAdded, dispatch.Occupied, dispatch.Vacated)

					w.elect()
					w.add(rooms(n), dispatch.Occupied)
					rest(15*time.Second + 3*overtakeAfter + 5*time.Second)
					w.expect(rooms(n), dispatch.MemberAdded, dispatch.Occupied, dispatch.Vacated, dispatch.Occupied)
				})
			})
		}
	}
}

func TestAParkedChannelLeavesTheOrderOfOthersIntact(t *testing.T) {
	for _, rejected := range []dispatch.Kind{dispatch.MemberRemoved, dispatch.Occupied} {
		synctest.Test(t, func(t *testing.T) {
			w, bad := newPairWorld(t, 1), []string{"presence:bad"}
			w.respond(func(e dispatch.Event) int {
				if e.Channel == bad[0] && e.Kind == rejected {
					return http.StatusBadRequest
				}
				return 0
			})
			w.add(bad, visitKinds...)
			rest(time.Second)
			w.add([]string{"public"}, dispatch.Occupied)
			rest(overtakeAfter + time.Second)
			if rejected == dispatch.Occupied {
				w.expect(bad, dispatch.MemberAdded, dispatch.MemberRemoved)
			} else {
				w.expect(bad, dispatch.MemberAdded, dispatch.Occupied, dispatch.Vacated)
			}
			rest(5 * time.Minute)
			w.add(rooms(60), visitKinds...)
			rest(5 * time.Second)
			w.expect(rooms(60), visitKinds...)
		})
	}
}

func TestOccupiedDoesNotWaitForARejectedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPairWorld(t, 1)
		w.respond(func(e dispatch.Event) int {
			if unknownRoom := len(w.accepted[e.Channel]) == 0; unknownRoom && e.Kind == dispatch.MemberAdded {
				return http.StatusNotFound
			}
			return 0
		})
		w.add(rooms(60), visitKinds...)
		rest(10 * time.Second)
		w.expect(rooms(60), dispatch.Occupied, dispatch.MemberAdded, dispatch.MemberRemoved, dispatch.Vacated)
	})
}

func TestRemovingTheMemberRuleEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPairWorld(t, 1)
		w.fail(http.StatusServiceUnavailable, dispatch.MemberRemoved)
		w.add(rooms(1), visitKinds...)
		rest(time.Second)
		if err := w.leader.Replace("demo", w.config.Rules[:1]); err != nil {
			t.Fatal(err)
		}
		rest(time.Second)
		w.expect(rooms(1), dispatch.MemberAdded, dispatch.Occupied, dispatch.Vacated)
	})
}
