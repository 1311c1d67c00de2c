package events

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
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

// Both live channels share a lane with a burst, so no other lane shows that the target works.
func TestOneAcceptedProbeUnblocksItsLane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lanes = 2
		w := newParkingWorld(t, http.StatusNotFound, func(r *dispatch.Rule) { r.Lanes = lanes })
		defer w.leader.Close()
		inFirstLane := func(prefix string, n int) (list []string) {
			for i := 0; len(list) < n; i++ {
				if name := fmt.Sprint(prefix, i); laneOf(w.rule.App, name, lanes) == 0 {
					list = append(list, name)
				}
			}
			return list
		}
		w.log.occupy(append(inFirstLane("bad", 12), inFirstLane("live", 2)...)...)
		eventually(t, "an accepted probe", func() bool { return w.status().Sent > 0 })
		rest(100 * time.Millisecond)
		if s := w.status(); s.Sent != 2 || s.ParkedChannels != 12 {
			t.Errorf("the status is %+v", s)
		}
	})
}
