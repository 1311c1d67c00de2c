package peraddress

import (
	"hash/maphash"
	"sync"
	"time"
)

// Different wrong secrets for one key that a client address may try: so many at once, and then one more every so often.
const (
	GuessBurst = 100
	GuessEvery = 10 * time.Second
)

// SignIns keeps clients from guessing secrets. It counts different ones: a program with an outdated secret may come back with it
// as often as it likes and shuts out nobody behind the same address. What cannot be guessed, such as a signed token, needs no
// SignIns. Make one with NewSignIns.
type SignIns struct {
	seed    maphash.Seed
	wrong   *Rate
	judging sync.Mutex // so that many guesses at once are counted one by one
	// Hashes of the recently checked combinations of client, name and secret. The caches are separate so that wrong guesses
	// cannot evict a correct secret.
	accepted, rejected hashCache
}

// NewSignIns returns a SignIns that has seen nothing.
func NewSignIns() *SignIns { return &SignIns{seed: maphash.MakeSeed(), wrong: NewRate()} }

type guessed struct {
	client Client
	name   string
}

type judged struct {
	guessed
	secret string
}

// Wait returns 0 when the secret of that name may be checked. Otherwise the client has tried too many others, and it says when
// to come back; it is not told whether the secret is right. right must not block.
func (s *SignIns) Wait(client Client, name, secret string, now time.Time, right func() bool) time.Duration {
	if !client.Known() {
		return 0
	}
	who := guessed{client, name}
	h := maphash.Comparable(s.seed, judged{who, secret}) | 1 // 0 is none
	if s.accepted.contains(h) || s.rejected.contains(h) {
		return 0
	}
	s.judging.Lock()
	defer s.judging.Unlock()
	if wait := s.wrong.Wait(who, now, GuessEvery, GuessBurst); wait > 0 {
		return wait
	}
	if right() {
		s.accepted.add(h)
	} else {
		s.wrong.Take(who, now, GuessEvery, GuessBurst)
		s.rejected.add(h)
	}
	return 0
}
