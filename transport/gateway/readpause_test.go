package gateway

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type pausableSocket struct{ paused atomic.Bool }

func (s *pausableSocket) SetLowWater(bytes int) bool {
	s.paused.Store(bytes > 1)
	return true
}

// pauseAfter passes a client's messages to a readPause. A capital letter is the first append to a message, the small letter is a later
// one, and a dot is any other request.
func pauseAfter(messages string, window time.Duration) (*readPause, *pausableSocket) {
	socket, a, b := new(pausableSocket), new(growingMessage), new(growingMessage)
	p, growing := &readPause{socket: socket}, map[rune]*growingMessage{'A': a, 'a': a, 'B': b, 'b': b}
	for _, m := range messages {
		if g := growing[m]; g != nil {
			p.noteAppend(g, m < 'a')
			p.start(time.Now(), window)
		}
		p.noteMessage()
	}
	return p, socket
}

func TestReadingPausesOnlyForASingleAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for messages, want := range map[string]bool{
			"Aaaa": false, "Aaaaa": true, "Aaaaa.": false, "AaaaaB": false, "A.aaaaaaaa": false, "ABabbbbbbbb": false, "Aa..Bbbbb": true,
		} {
			if _, socket := pauseAfter(messages, maxReadPause); socket.paused.Load() != want {
				t.Errorf("after %s, paused is %v", messages, !want)
			}
		}
	})
}

func TestReadPausesEndWithTheirWindow(t *testing.T) {
	for _, window := range []time.Duration{20 * time.Millisecond, maxReadPause, 500 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			end := time.Now().Add(window) // the fake clock starts at a whole second
			time.Sleep(7 * time.Millisecond)
			p, socket := pauseAfter("Aaaaa", window)
			for time.Now().Before(end) {
				began := time.Now()
				p.start(began, window)
				if due := began.Add(p.hold(began)); !socket.paused.Load() || due.Sub(end) != readPauseWakeup {
					t.Fatalf("%v: paused is %v, and appends are due %v after the window", window, socket.paused.Load(), due.Sub(end))
				}
				for socket.paused.Load() {
					if time.Since(began) >= maxReadPause {
						t.Fatalf("%v: the pause has not ended", window)
					}
					time.Sleep(time.Millisecond)
					synctest.Wait()
				}
			}
			if late, hold := time.Since(end), p.hold(time.Now()); late != 0 || hold != minHold {
				t.Errorf("%v: reading resumes %v after the window, and appends wait for another %v", window, late, hold)
			}
			if hold := p.hold(end.Add(maxReadPause)); hold != 0 {
				t.Errorf("%v: an old pause holds an append for %v", window, hold)
			}
		})
	}
}
