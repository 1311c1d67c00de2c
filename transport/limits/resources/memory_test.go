package resources

import (
	"math/rand/v2"
	"testing"
)

const mb = 1 << 20

// TestOrderOfRefusals fills the memory in steps: new clients and channels are refused before messages are, and each is admitted
// again only when a tenth of the limit is free below the threshold.
func TestOrderOfRefusals(t *testing.T) {
	var b budget
	for i, step := range []struct {
		live                     int64 // of 100 MB
		client, channel, message bool
	}{
		{10, true, true, true},
		{69, true, true, true},
		{71, false, false, true},
		{65, false, false, true}, // not yet
		{81, false, false, false},
		{75, false, false, false}, // not yet
		{69, false, false, true},
		{59, true, true, true},
	} {
		b.sample(usage{live: step.live * mb, collections: uint64(i + 1)}, 100*mb)
		for k, want := range map[Kind]bool{Client: step.client, Channel: step.channel, Message: step.message} {
			if got := b.admit(k, 100); got != want {
				t.Errorf("step %d, %d MB in use: %v admitted: %v", i, step.live, k, got)
			}
		}
	}
	b.sample(usage{live: 99 * mb, collections: 100}, 0)
	if !b.admit(Message, 1<<40) {
		t.Error("refused without a limit")
	}
}

// TestBurstBetweenSamples: what is admitted between two samples cannot exceed the threshold, and is refused from then on until a
// collection has found room.
func TestBurstBetweenSamples(t *testing.T) {
	var b budget
	b.sample(usage{live: 50 * mb, collections: 1}, 100*mb)
	n := 0
	for b.admit(Message, mb) {
		n++
	}
	if n != 30 {
		t.Errorf("%d MB admitted, want 30", n)
	}
	b.sample(usage{live: 50 * mb, collections: 1}, 100*mb)
	if b.admit(Message, 1) || !b.refuses() {
		t.Error("admitted although nobody knows yet what is free")
	}
	b.sample(usage{live: 55 * mb, collections: 2}, 100*mb)
	if !b.admit(Message, mb) {
		t.Error("refused although a collection found room")
	}
}

// TestBudgetHolds draws lives of a node: a model that keeps what was admitted never exceeds the threshold of messages, however
// samples and collections fall.
func TestBudgetHolds(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		var b budget
		used, found, collections := int64(10*mb), int64(10*mb), uint64(1)
		b.sample(usage{live: found, collections: collections}, 100*mb)
		for range 2000 {
			switch r.IntN(20) {
			case 0: // what expires is found by the next collection only
				used -= r.Int64N(used/2 + 1)
			case 1:
				found, collections = used, collections+1
				b.sample(usage{live: found, collections: collections}, 100*mb)
			case 2:
				b.sample(usage{live: found, collections: collections}, 100*mb)
			default:
				if n := r.Int64N(mb); b.admit(Message, int(n)) {
					used += n
				}
			}
			if used > 80*mb {
				t.Fatalf("seed %d: %d MB in use", seed, used/mb)
			}
		}
	}
}

func TestSocketsMax(t *testing.T) {
	for _, test := range []struct{ limit, others, want int }{
		{64, 20, 20},
		{120, 20, 76},
		{1024, 30, 930},
		{1 << 20, 100, 1<<20 - 100 - 512},
		{64, 60, 0},
	} {
		if got := socketsMax(test.limit, test.others); got != test.want {
			t.Errorf("%d sockets below %d with %d others, want %d", got, test.limit, test.others, test.want)
		}
	}
}

// TestRelieve: whoever can free memory is asked until it says stop.
func TestRelieve(t *testing.T) {
	var g Guard
	var first, second int
	stop := g.Relieve(func() { first++ })
	g.Relieve(func() { second++ })
	g.relieve()
	stop()
	g.relieve()
	if first != 1 || second != 2 {
		t.Errorf("asked %d and %d times, want 1 and 2", first, second)
	}
}

// TestClientsComeLast: retained messages do not keep clients out, and the reserve is kept from new clients but not from returning ones.
func TestClientsComeLast(t *testing.T) {
	for _, c := range []struct {
		other           int64
		load            Load
		client, message bool
	}{
		{15, Load{Retained: 66 * mb}, true, true},
		{15, Load{Retained: 44 * mb, Reserved: 22 * mb}, true, true},
		{25, Load{Retained: 44 * mb, Reserved: 22 * mb}, false, true},
		{25, Load{Retained: 66 * mb, Failover: true}, true, true},
		{78, Load{Failover: true}, true, true},
		{30, Load{Retained: 66 * mb, Failover: true}, false, false},
	} {
		var b budget
		for i := range uint64(300) {
			b.setLoad(c.load)
			b.sample(usage{live: c.other*mb + c.load.Retained, collections: i + 1}, 100*mb)
			clear(b.shut[:])
		}
		if client, message := b.admit(Client, 0), b.admit(Message, 0); client != c.client || message != c.message {
			t.Errorf("%+v: a client is admitted: %v, and a message: %v", c, client, message)
		}
	}
}

func TestSmallAppsAreAdmittedAfterLargeOnesAreRefused(t *testing.T) {
	const mb = 1 << 20
	settled, started, failover := Load{Shared: true}, Load{Shared: true, Failover: true}, Load{Shared: true, Failover: true, Departed: true}
	var b budget
	for i, step := range []struct {
		used                  int64
		load                  Load
		large, small, message bool
	}{
		{60, started, true, true, true},
		{72, started, false, true, true},
		{60, settled, true, true, true},
		{75, settled, false, true, true},
		{79, settled, false, false, true},
		{74, settled, false, true, true},
		{78, failover, true, true, true},
		{84, failover, false, true, true},
		{84, settled, false, true, true}, // the large apps still hold what they took during the failover
		{60, settled, true, true, true},
		{84, settled, false, false, false},
	} {
		b.setLoad(step.load)
		b.sample(usage{live: step.used * mb, collections: uint64(i + 1)}, 100*mb)
		if large, small, message := b.largeMost.Load() > 0, !b.shut[Client], !b.shut[Message]; large != step.large || small != step.small || message != step.message {
			t.Errorf("step %d: large apps: %v, small apps: %v, messages: %v", i, large, small, message)
		}
	}
}
