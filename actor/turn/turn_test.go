package turn

import (
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// line is a part that counts, and passes some of what it serves on to the next.
type line struct {
	turns *Turns
	next  *line
	wake  chan struct{}

	mu    sync.Mutex
	queue int
	left  bool

	done   chan struct{} // has one element when something was served; nil: nobody waits for it
	served atomic.Int64
	inTurn atomic.Int64
}

func (l *line) put(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue += n
	if l.left = l.queue == n && l.turns.Soon(); !l.left {
		l.poke()
	}
}

func (l *line) poke() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *line) Run() bool {
	l.mu.Lock()
	if !l.left {
		l.mu.Unlock()
		return false
	}
	l.inTurn.Add(1)
	l.serve()
	return true
}

func (l *line) Wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.left {
		l.left = false
		l.poke()
	}
}

// serve is called with mu held.
func (l *line) serve() {
	n := l.queue
	l.queue, l.left = 0, false
	l.mu.Unlock()
	if n > 0 && l.next != nil {
		l.next.put(n)
	}
	if l.served.Add(int64(n)); n > 0 && l.done != nil {
		l.done <- struct{}{}
	}
}

// lineOf makes parts that serve in a row, and returns the first and what ends their goroutines.
func lineOf(turns *Turns, n int) (parts []*line, end func()) {
	stop := make(chan struct{})
	var running sync.WaitGroup
	for i := range n {
		l := &line{turns: turns, wake: make(chan struct{}, 1)}
		if parts = append(parts, l); i > 0 {
			parts[i-1].next = l
		}
		turns.Join(l)
		running.Go(func() {
			for {
				select {
				case <-l.wake:
					l.mu.Lock()
					l.serve()
				case <-stop:
					return
				}
			}
		})
	}
	return parts, func() { close(stop); running.Wait() }
}

// TestNothingIsForgotten: an item is put while a turn ends, again and again, and each time it has to be processed before the next.
func TestNothingIsForgotten(t *testing.T) {
	var turns Turns
	parts, end := lineOf(&turns, 3)
	defer end()
	last := parts[len(parts)-1]
	last.done = make(chan struct{}, 1)
	const items = 10_000
	var item, over atomic.Int64 // the present item; the last one whose turn is over
	// On a busy machine, the two goroutines may never overlap by chance. Some items are therefore put while a turn is certainly open.
	forced := func(i int64) bool { return i%100 == 0 }
	handshake := make(chan struct{})
	go func() {
		r := rand.New(rand.NewPCG(1, 2))
		for i := range int64(items) {
			for item.Load() <= i {
				runtime.Gosched()
			}
			turns.Begin()
			if forced(i) {
				handshake <- struct{}{}
				<-handshake
			}
			pass(r.IntN(2000))
			turns.End()
			over.Store(i + 1)
		}
	}()
	stuck := time.NewTimer(20 * time.Second)
	r := rand.New(rand.NewPCG(3, 4))
	for i := range int64(items) {
		item.Store(i + 1)
		pass(r.IntN(2000))
		if r.IntN(8) == 0 {
			turns.Hold()
			turns.Resume()
		}
		if forced(i) {
			<-handshake
		}
		parts[0].put(1)
		if forced(i) {
			handshake <- struct{}{}
		}
		stuck.Reset(20 * time.Second)
		select {
		case <-last.done:
		case <-stuck.C:
			t.Fatalf("item %d was forgotten", i)
		}
		for over.Load() <= i {
			runtime.Gosched()
		}
	}
	if n := last.inTurn.Load(); n == 0 || n == items {
		t.Errorf("%d of %d items were processed in turns", n, items)
	}
}

// pass lets a moment pass, so that the ends of turns meet puts at different places.
func pass(moments int) {
	var n atomic.Int64
	for range moments {
		n.Add(1)
	}
}

// latecomer is a part that puts an item elsewhere when a turn looks at the parts for the last time.
type latecomer struct {
	into *line
	came bool
}

func (l *latecomer) Run() bool {
	if !l.came {
		l.came = true
		l.into.put(1)
	}
	return false
}

func (*latecomer) Wake() {}

func TestItemBehindTheLastLook(t *testing.T) {
	var turns Turns
	parts, end := lineOf(&turns, 1)
	defer end()
	turns.Join(&latecomer{into: parts[0]})
	parts[0].done = make(chan struct{}, 1)
	turns.Begin()
	turns.End()
	select {
	case <-parts[0].done:
	case <-time.After(5 * time.Second):
		t.Error("it was forgotten")
	}
}

func TestATurnServesAllByItself(t *testing.T) {
	var turns Turns
	parts, end := lineOf(&turns, 3)
	end() // no goroutine is there
	turns.Begin()
	parts[0].put(1)
	turns.End()
	if n := parts[2].served.Load(); n != 1 {
		t.Errorf("the last part has served %d", n)
	}
}

func TestWithoutTurns(t *testing.T) {
	var none *Turns
	none.Join(nil)
	none.Begin()
	if none.Soon() {
		t.Error("soon is never")
	}
	none.End()
}
