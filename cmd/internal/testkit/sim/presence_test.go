//go:build integration

package sim

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/meeting"
	"innkeeper/transport/ably/wire"
)

var presenceSeeds = flag.Int("presence.seeds", 12, "how many runs TestPresence plays")

// quietWait is how long it may take after the last fault until everybody agrees: members of who is lost stay 15 s.
const quietWait = 45 * time.Second

// TestPresence lets guests come and go on channels while nodes are killed, stopped and cut off and sockets break. A node
// falls only when the one before is back and copies are made: members outlive one death at a time. Nobody whose connection
// lives may be seen leaving, and whenever it is quiet all guests and all nodes agree on who is there.
func TestPresence(t *testing.T) {
	t.Parallel()
	seeds := uint64(*presenceSeeds)
	if brief() {
		seeds = 3
	}
	if *oneSeed >= 0 {
		playPresence(t, uint64(*oneSeed))
		return
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			playPresence(t, seed)
		})
	}
}

func playPresence(t *testing.T, seed uint64) {
	h, found := inBubble(t, seed, Options{Clients: -1, NoHooks: true}, func(s *Sim) (*History, []Violation) {
		if !s.Ready() {
			return s.rec.History(), []Violation{{Promise: "presence", What: "the cluster is never ready"}}
		}
		m := invite(s, 9)
		s.wg.Go(func() { m.Run(s.ctx) })
		rng := s.random(4711)
		for round := range 4 {
			for range 3 {
				stir(m, rng, 6*time.Second)
				hurtOne(s, m, rng)
			}
			why := ""
			if !await(quietWait, 500*time.Millisecond, func() bool { why = m.Disagreement(nil, present(s)); return why == "" }) {
				m.Blame("round %d: %s", round, why)
				break
			}
			if round == 2 { // one goes in order, another without a word
				m.Guests[0].Leave(true)
				m.Guests[1].Leave(false)
			}
		}
		found := s.Failures()
		for _, w := range m.Wrong() {
			found = append(found, Violation{Promise: "presence", What: w})
		}
		vanished, lost := m.Counts()
		t.Logf("%d leaves that nobody said, continuity lost %d times", vanished, lost)
		return s.rec.History(), found
	})
	if len(found) > 0 {
		Report(t.Output(), seed, nil, h, found)
		t.Fail()
	}
}

// invite gathers guests at all nodes.
func invite(s *Sim, n int) *meeting.Meeting {
	m := &meeting.Meeting{Note: s.note, Gaps: true}
	for i := range 5 {
		m.Channels = append(m.Channels, fmt.Sprint("room:", i))
	}
	for i := range n {
		rng, node := s.random(uint64(7000+i)), i%s.Options.Nodes
		m.Invite(fmt.Sprint("g", i), client.Options{
			Endpoint: client.Endpoint{HTTP: httpClient(s.Net.Host(fmt.Sprintf("10.2.0.%d", i+1)), false), Key: Key, Format: wire.Format(i % 2)},
			SyncAge:  100 * time.Millisecond,
			Next: func() string {
				addrs, at := s.Addresses(), node
				node = rng.IntN(len(addrs))
				return addrs[at]
			},
			Retry: func(bool) time.Duration {
				return 100*time.Millisecond + time.Duration(rng.Int64N(int64(200*time.Millisecond)))
			},
		})
	}
	return m
}

// present is who is there as the running nodes say over REST.
func present(s *Sim) (views []meeting.View) {
	for i, n := range s.Nodes() {
		if !n.Up() {
			continue
		}
		views = append(views, meeting.View{Who: fmt.Sprint("node ", i), See: func(name string) (list []string, err error) {
			var members []struct{ ClientID, ConnectionID, Data string }
			_, err = s.Reader.get(context.Background(), i, "/channels/"+name+"/presence?limit=1000&v=6", &members)
			for _, m := range members {
				list = append(list, client.Member{ClientID: m.ClientID, ConnID: m.ConnectionID}.String()+"="+m.Data)
			}
			return list, err
		}})
	}
	return views
}

// stir has guests say something now and then.
func stir(m *meeting.Meeting, rng *rand.Rand, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Duration(rng.IntN(200)) * time.Millisecond) {
		m.Stir(rng)
	}
}

// hurtOne does something to a node, and waits until copies are made anew.
func hurtOne(s *Sim, m *meeting.Meeting, rng *rand.Rand) {
	n := s.Nodes()[rng.IntN(len(s.Nodes()))]
	switch rng.IntN(4) {
	case 0, 1:
		s.note("node %d is killed", n.Index)
		s.Net.Isolate(n.IP) // at one stroke: a process that is killed says nothing while its connections end one by one
		n.Kill(rng.IntN(2) == 0)
		s.Net.Rejoin(n.IP)
		stir(m, rng, 4*time.Second)
		n.Start()
	case 2:
		s.note("node %d is stopped", n.Index)
		n.Stop()
		stir(m, rng, 3*time.Second)
		n.Start()
	case 3:
		s.cutOff(n, 8*time.Second)
	}
	s.Ready()
	stir(m, rng, 6*time.Second)
}
