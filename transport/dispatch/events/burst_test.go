package events

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
)

func TestBurstOfRejectedChannels(t *testing.T) {
	for _, quiet := range []time.Duration{0, 5 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			w := newParkingWorld(t, http.StatusNotFound)
			defer w.leader.Close()
			for i := range 100 {
				w.log.occupy(fmt.Sprint("bad", i))
			}
			rest(quiet)
			w.log.occupy(names(5)...)
			rest(4 * time.Second)
			if s := w.leader.Status().Rules[0]; s.Sent != 5 {
				t.Errorf("after a pause of %v, the status is %+v", quiet, s)
			}
		})
	}
}

func TestOnlyLastingThrottlingOfOneChannelParksIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newParkingWorld(t, http.StatusTooManyRequests)
		defer w.leader.Close()
		w.log.occupy("bad")
		for parked := range 2 {
			for range 29 {
				w.log.occupy(names(20)...)
				rest(10 * time.Second)
			}
			if s := w.leader.Status().Rules[0]; s.ParkedChannels != parked || parked == 1 && s.Waiting != 1 {
				t.Errorf("want %d parked channels, and the status is %+v", parked, s)
			}
		}
	})
}

// narrowTarget accepts only some records of each request.
type narrowTarget struct {
	mu      sync.Mutex
	refused string // a channel
	seqs    map[string][]uint64
}

func (n *narrowTarget) Close() error { return nil }

func (n *narrowTarget) Send(_ context.Context, batch []target.Record) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	room := 3
	for _, round := range target.Rounds(batch) {
		for _, r := range slices.Backward(round) {
			if r.Channel == n.refused {
				return target.Rejection(target.Refused, "", r, errors.New("unknown channel"))
			}
			if room == 0 {
				return target.Throttling("", errors.New("full"))
			}
			room--
			r.Accepted, n.seqs[r.Channel] = true, append(n.seqs[r.Channel], r.Seq)
		}
	}
	return nil
}

func TestOnlyRefusedRecordsAreSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		channels, log, r := names(50), newFakeLog(), rule()
		to := &narrowTarget{refused: channels[7], seqs: map[string][]uint64{}}
		r.Kind = &target.Kind{Open: func(target.Config) (target.Target, error) { return to, nil }}
		d := start(t, log, nil, r)
		defer d.Close()
		last := log.occupy(slices.Repeat(channels, 20)...)
		rest(time.Minute)
		if s := d.Status().Rules[0]; s.Sent != 980 || s.ParkedChannels != 1 || s.Waiting != 20 {
			t.Errorf("the status is %+v", s)
		}
		to.mu.Lock()
		to.refused = ""
		to.mu.Unlock()
		rest(time.Minute)
		if s := d.Status().Rules[0]; s.Sent != 1000 || s.Cursor != last {
			t.Errorf("the final status is %+v", s)
		}
		for name, seqs := range to.seqs {
			if len(seqs) != 20 || !slices.IsSorted(seqs) {
				t.Errorf("%s has the events %v", name, seqs)
			}
		}
	})
}

func TestLiveChannelsPassABurstOfReceiverErrors(t *testing.T) {
	for _, quiet := range []time.Duration{0, 5 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			w := newParkingWorld(t, http.StatusInternalServerError)
			defer w.leader.Close()
			for i := range 100 {
				w.log.occupy(fmt.Sprint("bad", i))
			}
			rest(quiet)
			for second := range 10 {
				for i := range 5 {
					w.log.occupy(fmt.Sprint("live", second, "-", i))
				}
				rest(time.Second)
				if got, want := int(w.leader.Status().Rules[0].Sent), 5*(second-3); got < want {
					t.Fatalf("after a pause of %v, %d events have arrived in %d s, want %d", quiet, got, second+1, want)
				}
			}
		})
	}
}

// The live channels share a lane with a burst, so no other lane shows that the target works.
func TestOneAcceptedProbeUnblocksItsLane(t *testing.T) {
	const lanes = 2
	for _, c := range []struct{ runs, bad, live int }{{1, 12, 2}, {6, 4, 1}, {12, 1, 1}, {1, 5 * streakMax, 6}} {
		for _, status := range []int{http.StatusNotFound, http.StatusInternalServerError} {
			t.Run(fmt.Sprintf("%+v,%d", c, status), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newParkingWorld(t, status, func(r *dispatch.Rule) { r.Lanes = lanes })
					defer w.leader.Close()
					var channels []string
					for run := range c.runs {
						channels = append(channels, inFirstLane(w.rule, fmt.Sprint(run, "bad"), c.bad)...)
						channels = append(channels, inFirstLane(w.rule, fmt.Sprint(run, "live"), c.live)...)
					}
					w.log.occupy(channels...)
					eventually(t, "an accepted probe", func() bool { return w.status().Sent > 0 })
					rest(100 * time.Millisecond)
					if s := w.status(); int(s.Sent) != c.runs*c.live || s.ParkedChannels != c.runs*c.bad {
						t.Errorf("%d events were sent, and %d channels are parked", s.Sent, s.ParkedChannels)
					}
				})
			})
		}
	}
}

func TestOneAcceptedProbeInAnOutageParksOneStreak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newParkingWorld(t, http.StatusInternalServerError, func(r *dispatch.Rule) { r.Lanes = 2 })
		defer w.leader.Close()
		w.log.occupy(inFirstLane(w.rule, "bad", 100)...)
		rest(5 * time.Minute)
		w.log.occupy(inFirstLane(w.rule, "live", 1)...)
		rest(5 * time.Minute)
		if s := w.status(); s.Sent != 1 || s.ParkedChannels > 2*unconfirmedMax+streakMax {
			t.Errorf("%d events were sent, and %d channels are parked", s.Sent, s.ParkedChannels)
		}
		w.sink.set(func(*http.Request, []received) (*http.Response, error) { return reply(200, "{}"), nil })
		rest(time.Minute)
		if s := w.status(); s.Sent != 101 || s.ParkedChannels != 0 {
			t.Errorf("after the outage, the status is %+v", s)
		}
	})
}

// No later event shows that the target works, so only probes can find the live channels.
func TestLiveChannelsAreFoundAmongReceiverErrors(t *testing.T) {
	for _, c := range []struct{ runs, bad, tail int }{{4, 20, 0}, {1, 40, 40}} {
		synctest.Test(t, func(t *testing.T) {
			w := newParkingWorld(t, http.StatusInternalServerError, func(r *dispatch.Rule) { r.Lanes = 2 })
			defer w.leader.Close()
			var channels []string
			for run := range c.runs {
				channels = append(channels, inFirstLane(w.rule, fmt.Sprint(run, "bad"), c.bad)...)
				channels = append(channels, inFirstLane(w.rule, fmt.Sprint(run, "live"), 1)...)
			}
			channels = append(channels, inFirstLane(w.rule, "bad", c.tail)...)
			w.log.occupy(channels...)
			rest(time.Duration(len(channels)) * time.Second)
			if sent := int(w.status().Sent); sent != c.runs {
				t.Errorf("%+v: %d events were sent", c, sent)
			}
		})
	}
}

func TestEarlyProbesOfAnOutageEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newParkingWorld(t, http.StatusInternalServerError)
		defer w.leader.Close()
		for i := range 2000 {
			w.log.occupy(fmt.Sprint("bad", i))
		}
		rest(2 * time.Minute)
		before := w.sink.count()
		rest(2 * time.Minute)
		const withBackoff = (dispatch.DefaultLanes + 1) * 12
		if later := w.sink.count() - before; before > 500 || later > withBackoff {
			t.Errorf("the target received %d requests in two minutes, and %d in the next two", before, later)
		}
		w.log.occupy("live")
		rest(time.Second)
		if w.status().Sent != 1 {
			t.Error("a new event waits for the backoff")
		}
	})
}

// The receiver rejects deleted rooms before it reaches its failed database.
func TestEarlyProbesEndWhenErrorsAndRejectionsAlternate(t *testing.T) {
	for status, isDeleted := range map[int]func(received) bool{
		http.StatusInternalServerError: func(e received) bool { return e.Seq%2 == 0 },
		http.StatusServiceUnavailable:  func(e received) bool { return laneOf("demo", e.Channel, dispatch.DefaultLanes) > 0 },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newParkingWorld(t, status)
			defer w.leader.Close()
			w.sink.set(func(_ *http.Request, events []received) (*http.Response, error) {
				if isDeleted(events[0]) {
					return reply(http.StatusNotFound, "unknown room"), nil
				}
				return reply(status, "no database"), nil
			})
			w.log.occupy(names(200)...)
			rest(2 * time.Minute)
			before := w.sink.count()
			rest(2 * time.Minute)
			const withBackoff = (dispatch.DefaultLanes + 1) * 12
			if later := w.sink.count() - before; later > withBackoff {
				t.Errorf("status %d: the target received %d requests in two minutes, and %d in the next two", status, before, later)
			}
		})
	}
}

func TestAnOutageLeavesEarlyProbesForLaterRejections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newParkingWorld(t, http.StatusInternalServerError, func(r *dispatch.Rule) { r.Lanes = 2 })
		defer w.leader.Close()
		w.sink.set(func(*http.Request, []received) (*http.Response, error) { return reply(500, "no database"), nil })
		channels := inFirstLane(w.rule, "room", 300)
		w.log.occupy(channels...)
		rest(5 * time.Minute)
		w.sink.set(func(_ *http.Request, events []received) (*http.Response, error) {
			if len(events) == 1 && events[0].Channel == channels[150] {
				return reply(http.StatusOK, "{}"), nil
			}
			return reply(http.StatusNotFound, "unknown room"), nil
		})
		rest(time.Minute)
		if s := w.status(); s.Sent != 1 {
			t.Errorf("the status is %+v", s)
		}
	})
}

func TestChannelsOfASecondOutageAreProbedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newParkingWorld(t, http.StatusNotFound, func(r *dispatch.Rule) { r.Lanes = 2 })
		defer w.leader.Close()
		rejectBad := w.sink.answer
		outage := func(channels []string) {
			w.sink.set(always(http.StatusInternalServerError, "no database"))
			rest(time.Minute)
			w.log.occupy(channels...)
			rest(5 * time.Minute)
			w.sink.set(rejectBad)
			rest(40 * time.Second)
		}
		outage(inFirstLane(w.rule, "bad", 60))
		outage(slices.Insert(inFirstLane(w.rule, "later-bad", 40), 20, inFirstLane(w.rule, "live", 1)...))
		if s := w.status(); s.Sent != 1 {
			t.Errorf("the status is %+v", s)
		}
	})
}

func TestARunOfRejectedChannelsIsSentAsSingleEvents(t *testing.T) {
	for _, outage := range []int{0, http.StatusServiceUnavailable, http.StatusInternalServerError} {
		synctest.Test(t, func(t *testing.T) {
			const bad = 5 * streakMax
			w := newParkingWorld(t, http.StatusNotFound, func(r *dispatch.Rule) { r.Lanes = 2 })
			defer w.leader.Close()
			if outage != 0 { // a retry that succeeds after an outage does not show that the target rejects at random
				upAt := time.Now().Add(time.Second)
				w.sink.set(func(_ *http.Request, events []received) (*http.Response, error) {
					switch {
					case time.Now().Before(upAt):
						return reply(outage, "restarting"), nil
					case slices.ContainsFunc(events, func(e received) bool { return strings.Contains(e.Channel, "bad") }):
						return reply(http.StatusNotFound, "unknown room"), nil
					}
					return reply(http.StatusOK, "{}"), nil
				})
				w.log.occupy("first")
				eventually(t, "the retry", func() bool { return w.status().Sent == 1 })
			}
			sent, requests := w.status().Sent, w.sink.count()
			w.log.occupy(append(inFirstLane(w.rule, "bad", bad), inFirstLane(w.rule, "live", 6)...)...)
			eventually(t, "the live channels", func() bool { return w.status().Sent == sent+6 })
			if n := w.sink.count() - requests; n > 2*bad {
				t.Errorf("outage %d: the target received %d requests for %d rejected channels", outage, n, bad)
			}
		})
	}
}

func TestRandomFailuresAreForgottenWhenTheLastRejectedChannelIsParked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const bad = 5 * streakMax
		w := newParkingWorld(t, http.StatusNotFound, func(r *dispatch.Rule) { r.Lanes = 2 })
		defer w.leader.Close()
		rejectBad := w.sink.answer
		w.sink.set(always(http.StatusInternalServerError, "restarting"))
		w.log.occupy("first")
		rest(time.Minute)
		w.sink.set(func(r *http.Request, events []received) (*http.Response, error) {
			if events[0].Channel == "first" { // its retry succeeds while a lane is being rejected
				w.log.occupy("early-bad")
				time.Sleep(50 * time.Millisecond)
			}
			return rejectBad(r, events)
		})
		rest(10 * time.Minute)
		requests := w.sink.count()
		w.log.occupy(append(inFirstLane(w.rule, "bad", bad), inFirstLane(w.rule, "live", 6)...)...)
		eventually(t, "the live channels", func() bool { return w.status().Sent == 7 })
		if n := w.sink.count() - requests; n > 2*bad {
			t.Errorf("the target received %d requests for %d rejected channels", n, bad)
		}
	})
}

// Single events would waste the few requests that such a target accepts.
func TestATargetThatFailsAtRandomReceivesBatches(t *testing.T) {
	const seeds, events = 10, 2400
	channels, accepted := names(events), 0
	rejection := target.Rejection(target.Refused, "", nil, errors.New("failed"))
	for seed := range uint64(seeds) {
		random, now := rand.New(rand.NewPCG(seed, 1)), time.Unix(1, 0)
		event := func(seq uint64) dispatch.Event { return dispatch.Event{Seq: seq, Channel: channels[seq-1]} }
		q := newQueue(limits{lanes: dispatch.DefaultLanes, batch: dispatch.DefaultBatch}, 0, func(seqs []uint64) (list []dispatch.Event, ok bool) {
			for _, seq := range seqs {
				list = append(list, event(seq))
			}
			return list, true
		})
		for seq := range uint64(events) {
			q.take(now, event(seq+1))
		}
		for end := now.Add(2 * time.Minute); now.Before(end); now = now.Add(10 * time.Millisecond) {
			lane, batch, ok := q.next(now)
			switch {
			case !ok:
			case random.Float64() < 0.95:
				q.failed(now, lane, rejection, random.Float64())
			default:
				q.sent(now, lane)
				accepted += len(batch)
			}
		}
	}
	if got := accepted / seeds; got < events*3/4 {
		t.Errorf("on average, the target accepted %d of %d events", got, events)
	}
}

// inFirstLane returns n channel names that the rule assigns to its first lane.
func inFirstLane(r dispatch.Rule, prefix string, n int) (list []string) {
	for i := 0; len(list) < n; i++ {
		if name := fmt.Sprint(prefix, i); laneOf(r.App, name, r.Lanes) == 0 {
			list = append(list, name)
		}
	}
	return list
}
