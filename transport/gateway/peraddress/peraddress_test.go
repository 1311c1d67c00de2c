package peraddress

import (
	"fmt"
	"testing"
	"time"
)

func TestClientOf(t *testing.T) {
	for remote, want := range map[string]string{
		"192.0.2.7:4711": "192.0.2.7", "192.0.2.7": "192.0.2.7", "[::ffff:192.0.2.7]:4711": "192.0.2.7",
		"[2001:db8:1:2:3:4:5:6]:443": "2001:db8:1:2::/64", "2001:db8:1:2:ffff::": "2001:db8:1:2::/64", "[fe80::1%eth0]:1": "fe80::/64",
	} {
		if got := ClientOf(remote); got.String() != want || !got.Known() {
			t.Errorf("%s: %v, want %s", remote, got, want)
		}
	}
	for _, remote := range []string{"", "@", "n1:80"} {
		if got := ClientOf(remote); got.Known() {
			t.Errorf("%q: %v", remote, got)
		}
	}
}

// TestRate: a burst, then the rate; a refused one costs nothing, and others are hardly disturbed.
func TestRate(t *testing.T) {
	r, now := NewRate(), time.Now()
	const every, burst = 100 * time.Millisecond, 20
	for i := range burst {
		if wait := r.Take("a", now, every, burst); wait != 0 {
			t.Fatalf("number %d waits %v", i, wait)
		}
	}
	for range 1000 {
		if wait := r.Take("a", now, every, burst); wait != every {
			t.Fatalf("beyond the burst it waits %v", wait)
		}
	}
	now = now.Add(every)
	if r.Wait("a", now, every, burst) != 0 || r.Take("a", now, every, burst) != 0 || r.Take("a", now, every, burst) != every {
		t.Error("after a while there is not just one more")
	}
	for i := range 100 { // all of them use up their cells
		for range burst {
			r.Take(i, now, every, burst)
		}
	}
	refused := 0
	for i := range 10_000 {
		if r.Wait(fmt.Sprint(i), now, every, burst) > 0 {
			refused++
		}
	}
	if refused > 20 { // 1 of 27,000 is expected
		t.Errorf("%d of 10000 suffer from others", refused)
	}
}

// TestSignIns: guessing ends, and shuts out neither a secret that was used before, nor another key, nor another address. The
// same wrong secret is one guess however often it comes.
func TestSignIns(t *testing.T) {
	s, now := NewSignIns(), time.Now()
	home, away := ClientOf("192.0.2.7:1"), ClientOf("192.0.2.8:1")
	try := func(c Client, name, secret string) time.Duration {
		return s.Wait(c, name, secret, now, func() bool { return secret == "right" })
	}
	if try(home, "a.old", "right") != 0 {
		t.Fatal("refused at once")
	}
	for range 10 * GuessBurst {
		if try(home, "a.b", "outdated") != 0 || try(home, "a.old", "outdated") != 0 {
			t.Fatal("the same secret counts again")
		}
	}
	for i := range GuessBurst - 1 {
		if wait := try(home, "a.b", fmt.Sprint(i)) + try(home, "a.old", fmt.Sprint(i)); wait != 0 {
			t.Fatalf("guess %d waits %v", i, wait)
		}
	}
	if wait := try(home, "a.b", "right"); wait != GuessEvery {
		t.Errorf("a guess too many waits %v", wait)
	}
	if try(home, "a.old", "right") != 0 || try(home, "a.c", "right") != 0 || try(away, "a.b", "right") != 0 || try(Client{}, "a.b", "right") != 0 {
		t.Error("others are refused")
	}
	now = now.Add(GuessEvery)
	if try(home, "a.b", "x") != 0 || try(home, "a.b", "y") == 0 {
		t.Error("after a while there is not just one more")
	}
}

func TestWrongGuessesDoNotEvictACorrectSecret(t *testing.T) {
	s, now, client := NewSignIns(), time.Now(), ClientOf("192.0.2.7:1")
	s.Wait(client, "a.b", "right", now, func() bool { return true })
	for i := range 10 * cacheSets * cacheWays {
		now = now.Add(GuessEvery)
		s.Wait(client, "a.b", fmt.Sprint(i), now, func() bool { return false })
	}
	s.Wait(client, "a.b", "right", now, func() bool {
		t.Error("the correct secret was evicted")
		return true
	})
}
