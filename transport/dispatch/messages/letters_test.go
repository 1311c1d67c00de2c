package messages

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/deadletter"
)

// letterWorld is a stored channel whose first message the target fails with a status, until it is repaired.
type letterWorld struct {
	*simulatedOwner
	target   *firewall
	repaired atomic.Bool
}

func inLetterWorld(t *testing.T, status int, test func(*testing.T, *letterWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w := &letterWorld{}
		w.target = &firewall{status: status, rejects: func(body string) bool { return !w.repaired.Load() && strings.Contains(body, `"id1:`) }}
		rule := dispatch.Rule{ID: "r", App: "demo", Source: dispatch.SourceChannelMessage, URL: "http://backend.test/"}
		w.simulatedOwner = startOwner(t, rule, Config{Client: &http.Client{Transport: w.target}}, backlogAge)
		test(t, w)
	})
}

// expect waits, and then compares what the target has accepted and the number of dead letters.
func (w *letterWorld) expect(wait time.Duration, accepted string, letters int) {
	w.t.Helper()
	time.Sleep(wait)
	synctest.Wait()
	w.target.mu.Lock()
	defer w.target.mu.Unlock()
	got, stored := strings.Join(w.target.accepted, " "), w.config.Letters.OfApp("demo")
	if got != accepted || len(stored) != letters {
		w.t.Fatalf("the target has accepted %q, want %q; the dead letters are %+v, want %d", got, accepted, stored, letters)
	}
}

func (w *letterWorld) resendAll() {
	for _, l := range w.config.Letters.OfApp("demo") {
		l.Resend = true
		if err := w.config.Letters.Update(w.t.Context(), l); err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *letterWorld) cursor() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.delivered["room"]
}

func TestRejectedMessageBecomesADeadLetter(t *testing.T) {
	for status, waits := range map[int]time.Duration{400: rejectedFor, 415: rejectedFor, 422: rejectedFor, 413: 0} {
		inLetterWorld(t, status, func(t *testing.T, w *letterWorld) {
			w.Emit("room", 0)
			w.Emit("room", 0)
			if waits > 0 {
				w.expect(waits, "", 0)
			}
			w.expect(5*time.Second, "gap id2", 1)
			if s := w.engine.Status()[0]; s.DeadLetters != 1 || s.Skipped != 0 || s.RecentLoss || s.Settled() {
				t.Errorf("%d: the status is %+v", status, s)
			}

			w.Restart(false)
			w.Emit("room", 0)
			w.expect(time.Hour, "gap id2 id3", 1)
			if letter := w.config.Letters.OfApp("demo")[0]; w.cursor() != letter.Before() {
				t.Errorf("%d: the cursor %q has released %+v", status, w.cursor(), letter)
			}

			w.resendAll()
			w.expect(time.Minute, "gap id2 id3", 1)
			if l := w.config.Letters.OfApp("demo")[0]; l.Resend || time.Since(time.UnixMilli(l.Response.TimeMs)) > time.Minute {
				t.Errorf("%d: after a failed attempt, the letter is %+v", status, l)
			}

			w.repaired.Store(true)
			w.resendAll()
			w.expect(5*time.Second, "gap id2 id3 id1", 0)
			if s := w.engine.Status()[0]; !s.Settled() || s.Held != 0 || w.cursor() != fmt.Sprintf("%014d-000", 3) {
				t.Errorf("%d: the cursor is %q, and the status %+v", status, w.cursor(), s)
			}
		})
	}
}

func TestTenMinutesBeginWithTheFirstRejection(t *testing.T) {
	inLetterWorld(t, http.StatusServiceUnavailable, func(t *testing.T, w *letterWorld) {
		w.Emit("room", 0)
		w.expect(time.Hour, "", 0)
		w.target.setStatus(http.StatusBadRequest)
		w.expect(rejectedFor, "", 0)
		w.expect(time.Minute, "gap", 1)
	})
}

func TestRejectedMessagesWaitTogether(t *testing.T) {
	inLetterWorld(t, http.StatusServiceUnavailable, func(t *testing.T, w *letterWorld) {
		w.target.rejects = func(body string) bool { return strings.Contains(body, `"id1:`) || strings.Contains(body, `"id2:`) }
		for range 3 {
			w.Emit("room", 0)
		}
		w.expect(time.Hour, "", 0)
		w.target.setStatus(http.StatusBadRequest)
		w.expect(rejectedFor, "", 0)
		w.expect(time.Minute, "gap gap id3", 2)
	})
}

func TestLaterRejectedMessageHasItsTenMinutes(t *testing.T) {
	inLetterWorld(t, http.StatusBadRequest, func(t *testing.T, w *letterWorld) {
		w.target.rejects = func(body string) bool { return strings.Contains(body, `"id1:`) || strings.Contains(body, `"id2:`) }
		w.Emit("room", 0)
		w.expect(rejectedFor/2, "", 0)
		w.Emit("room", 0)
		w.Emit("room", 0)
		w.expect(rejectedFor-time.Second, "gap", 1)
		w.expect(time.Minute, "gap gap id3", 2)
	})
}

// The target would accept the second message at its second attempt, which is after its ten minutes.
func TestOneRejectionMakesNoDeadLetter(t *testing.T) {
	inLetterWorld(t, http.StatusBadRequest, func(t *testing.T, w *letterWorld) {
		var rejected atomic.Bool
		w.target.rejects = func(body string) bool {
			if strings.Contains(body, `"id1:`) {
				return true
			}
			return strings.Contains(body, `"id2:`) && (strings.Contains(body, `"gap"`) || !rejected.Swap(true))
		}
		w.Emit("room", 0)
		w.Emit("room", 0)
		w.expect(rejectedFor+time.Minute, "gap id2", 1)
	})
}

func TestBurstOfRejectedMessagesWaitsTogether(t *testing.T) {
	inLetterWorld(t, http.StatusBadRequest, func(t *testing.T, w *letterWorld) {
		const pairs = 60
		w.target.rejects = regexp.MustCompile(`"id\d*[13579]:`).MatchString
		var want []string
		for i := range pairs {
			w.Emit("room", 0)
			w.Emit("room", 0)
			want = append(want, "gap", fmt.Sprint("id", 2*i+2))
		}
		w.expect(rejectedFor+time.Minute, strings.Join(want, " "), pairs)
	})
}

// Every second message is invalid, for half an hour.
func TestRejectedMessagesDelayTheirChannelByTenMinutes(t *testing.T) {
	inLetterWorld(t, http.StatusBadRequest, func(t *testing.T, w *letterWorld) {
		const pairs = 15
		w.target.rejects = regexp.MustCompile(`"id\d*[13579]:`).MatchString
		var want []string
		for i := range pairs {
			time.Sleep(2 * time.Minute)
			w.Emit("room", 0)
			w.Emit("room", 0)
			want = append(want, "gap", fmt.Sprint("id", 2*i+2))
		}
		w.expect(rejectedFor+time.Minute, strings.Join(want, " "), pairs)
	})
}

func TestOperatorSkipsOneMessage(t *testing.T) {
	for _, status := range []int{http.StatusUnauthorized, http.StatusInternalServerError, http.StatusServiceUnavailable} {
		inLetterWorld(t, status, func(t *testing.T, w *letterWorld) {
			w.Emit("room", 0)
			w.Emit("room", 0)
			w.expect(time.Hour, "", 0)
			if s, parked := w.engine.Status()[0], w.engine.Parked("demo", "r"); s.Blocked != "room" || len(parked) != 1 {
				t.Fatalf("%d: the status is %+v, and the list %+v", status, s, parked)
			}
			if n, err := w.engine.Skip(t.Context(), "demo", "r", new("room")); n != 1 || err != nil {
				t.Fatalf("%d: skipped %d: %v", status, n, err)
			}
			w.expect(time.Minute, "gap id2", 1)
			if l := w.config.Letters.OfApp("demo")[0]; l.Reason != deadletter.Skipped || !strings.Contains(l.Response.Text, fmt.Sprint(status)) {
				t.Errorf("%d: the letter is %+v", status, l)
			}
			w.repaired.Store(true)
			w.resendAll()
			w.expect(5*time.Second, "gap id2 id1", 0)
		})
	}
}

func TestRejectedGapOfADeadLetterIsLeftOut(t *testing.T) {
	inLetterWorld(t, http.StatusBadRequest, func(t *testing.T, w *letterWorld) {
		w.target.rejects = func(body string) bool { return strings.Contains(body, `"id1:`) || strings.Contains(body, `"gap"`) }
		w.Emit("room", 0)
		w.Emit("room", 0)
		w.expect(rejectedFor+time.Minute, "id2", 1)
	})
}

func TestMessageWaitsWhileANodeLacksDeadLetters(t *testing.T) {
	inLetterWorld(t, http.StatusRequestEntityTooLarge, func(t *testing.T, w *letterWorld) {
		w.gate.SetOlder(protocol.LevelOldest)
		w.Emit("room", 0)
		w.Emit("room", 0)
		w.expect(time.Hour, "", 0)
		n, err := w.engine.Skip(t.Context(), "demo", "r", nil)
		if s := w.engine.Status()[0]; n != 0 || err == nil || !strings.Contains(s.LastError, "does not support dead letters") {
			t.Errorf("skipped %d: %v; the status is %+v", n, err, s)
		}
		w.expect(time.Minute, "", 0)
		w.gate.SetOlder(0)
		w.expect(time.Minute, "gap id2", 1)
	})
}

func TestMessagesWaitBeyondTheLimitOnDeadLetters(t *testing.T) {
	inLetterWorld(t, http.StatusRequestEntityTooLarge, func(t *testing.T, w *letterWorld) {
		for i := range deadletter.PerApp {
			if err := w.config.Letters.Add(t.Context(), deadletter.Letter{App: "demo", Channel: "elsewhere", Item: fmt.Sprint(i)}); err != nil {
				t.Fatal(err)
			}
		}
		w.Emit("room", 0)
		w.expect(time.Minute, "", deadletter.PerApp)
		if s := w.engine.Status()[0]; !strings.Contains(s.LastError, deadletter.ErrFull.Error()) {
			t.Errorf("the status is %+v", s)
		}
	})
}

func TestDeadLetterEndsWithItsMessage(t *testing.T) {
	inLetterWorld(t, http.StatusRequestEntityTooLarge, func(t *testing.T, w *letterWorld) {
		w.Emit("room", 0)
		w.expect(backlogAge-time.Minute, "gap", 1)
		w.expect(2*time.Minute, "gap", 0)
		if s := w.engine.Status()[0]; s.DeadLetters != 0 || s.Skipped != 1 || !s.RecentLoss {
			t.Errorf("the status is %+v", s)
		}
	})
}

func TestDeadLettersEndWithTheirRule(t *testing.T) {
	inLetterWorld(t, http.StatusRequestEntityTooLarge, func(t *testing.T, w *letterWorld) {
		w.Emit("room", 0)
		w.expect(time.Minute, "gap", 1)
		holding := w.engine.runtime.Worker("demo", "r").Rule
		holding.State = dispatch.Holding
		if err := w.engine.Replace("demo", []dispatch.Rule{holding}); err != nil {
			t.Fatal(err)
		}
		w.repaired.Store(true)
		w.resendAll()
		w.expect(time.Hour, "gap", 1)
		if err := w.engine.Replace("demo", nil); err != nil {
			t.Fatal(err)
		}
		w.expect(5*time.Second, "gap", 0)
		if len(w.engine.letters.active) > 0 {
			t.Error("an app without dead letters has a goroutine for them")
		}
	})
}

// The backend answers at random for an hour, while its channels change their owner and an operator skips messages.
func TestNoAnswerMakesAMessageUnrecoverable(t *testing.T) {
	statuses := []int{400, 401, 403, 404, 408, 413, 415, 422, 429, 500, 502, 503}
	for seed := range uint32(12) {
		inLetterWorld(t, 0, func(t *testing.T, w *letterWorld) {
			random := func(salt string) uint32 { return checksum(fmt.Sprint(seed, salt, time.Now().Unix()/60)) }
			w.target.rejects = func(body string) bool {
				poison := slices.ContainsFunc(messageOrGap.FindAllString(body, -1), func(id string) bool { return checksum(fmt.Sprint(seed, id))%8 == 0 })
				return !w.repaired.Load() && (poison || random("outage")%3 == 0)
			}
			for minute := range 60 {
				w.target.setStatus(statuses[random("status")%uint32(len(statuses))])
				w.Emit(fmt.Sprint("room", minute%4), 0)
				time.Sleep(time.Minute)
				switch random("event") % 15 {
				case 0:
					w.Restart(false)
				case 1:
					if _, err := w.engine.Skip(t.Context(), "demo", "r", nil); err != nil {
						t.Fatal(err)
					}
				}
			}
			w.repaired.Store(true)
			time.Sleep(time.Minute)
			w.resendAll()
			time.Sleep(time.Minute)
			w.target.mu.Lock()
			defer w.target.mu.Unlock()
			for i := range 60 {
				if id := fmt.Sprint("id", i+1); !slices.Contains(w.target.accepted, id) {
					t.Errorf("seed %d: %s is unrecoverable", seed, id)
				}
			}
		})
	}
}

func TestStatusCountsTheDeadLettersOfOtherNodes(t *testing.T) {
	inLetterWorld(t, http.StatusRequestEntityTooLarge, func(t *testing.T, w *letterWorld) {
		w.Emit("room", 0)
		w.expect(5*time.Second, "gap", 1)
		other := w.config.Letters.OfApp("demo")[0]
		other.Channel = "elsewhere"
		if err := w.config.Letters.Add(t.Context(), other); err != nil {
			t.Fatal(err)
		}
		w.expect(time.Minute, "gap", 2)
		if s := w.engine.Status()[0]; s.DeadLetters != 2 {
			t.Errorf("the status counts %d dead letters, want 2", s.DeadLetters)
		}
	})
}
