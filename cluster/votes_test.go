package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// seatsOf reads seats: a letter for the role (s: staying, g: going, l: left just now, L: left long ago, x: crashed), capital
// V behind it for a vote, * for the leader, + for a node that joined just now.
func seatsOf(s string) (seats []seat, now time.Duration) {
	now = time.Hour
	for i, word := range strings.Fields(s) {
		id := fmt.Sprint("n", i+1)
		x := seat{Server: Server{ID: id, Addr: "at-" + id, Voter: strings.Contains(word, "V")}, since: now - 4*time.Second, leads: strings.Contains(word, "*")}
		switch word[0] {
		case 's':
			x.role = roleStaying
		case 'g':
			x.role = roleGoing
		case 'G':
			x.role, x.since = roleGoing, now-time.Second
		case 'l':
			x.role = roleLeft
		case 'L':
			x.role, x.since = roleLeft, now-time.Minute
		}
		if strings.HasSuffix(word, "+") {
			x.joined = now - time.Second
		}
		seats = append(seats, x)
	}
	return seats, now
}

func TestVoteStep(t *testing.T) {
	for _, tc := range []struct{ name, seats, want string }{
		{"nobody has a vote", "s s", "promote n1"},
		{"one node", "sV", ""},
		{"a second one", "sV s", ""},
		{"votes grow in pairs", "sV s s", "promote n2"},
		{"the second of a pair", "sV sV s", "promote n3"},
		{"a spare that is silent", "sV s x", ""},
		{"three and a spare", "sV sV sV s", ""},
		{"three and two spares", "sV sV sV s s", "promote n4"},
		{"five and two spares", "sV sV sV sV sV s s", ""},
		{"six", "sV sV sV sV sV sV s", ""},

		{"five, one restarts", "sV sV sV sV lV", ""},
		{"five, two left, and no other may fail", "sV sV sV lV lV", "remove n4"},
		{"the second of them", "sV sV sV lV", "remove n4"},
		{"five, two stay away", "sV sV sV LV LV", "remove n4"},
		{"the second of them", "sV sV sV LV", "remove n4"},
		{"five, one stays away", "sV sV sV sV LV", ""},
		{"three, one stays away", "sV sV LV", ""},
		{"five, one stays away and one crashed", "sV sV sV xV LV", ""},
		{"five, two crashed", "sV sV sV xV xV", ""},
		{"who stayed away comes back", "sV sV sV s s", "promote n4"},

		{"a newcomer has the vote of one that left", "sV sV lV s+", "remove n3"},
		{"the second step of that", "sV sV s+", "promote n3"},
		{"five, three left and one of them is replaced", "sV sV sV+ lV lV", "remove n4"},
		{"no newcomer, but a spare", "sV sV lV s", ""},
		{"the spare, when it stays away", "sV sV LV s", "remove n3"},
		{"a newcomer beside a crashed node", "sV sV xV s+", ""},
		{"five, one replaced", "sV sV sV sV lV s+", "remove n5"},

		{"its exit costs nothing", "sV sV gV", ""},
		{"its exit would cost the majority", "sV gV lV", "remove n3"},
		{"the second step of that", "sV gV", "demote n2"},
		{"others began to stop just now", "sV GV lV", ""},
		{"two of three leave at once", "sV gV gV", "demote n2"},
		{"the leader is among them", "sV gV* gV gV gV", "demote n3"},
		{"the leader is the last of them", "sV gV*", "demote n2"},
		{"all leave", "gV gV gV", ""},
		{"the last ones of all leave", "gV gV lV", ""},
		{"a crashed node is in the way", "sV gV xV", ""},
		{"a spare makes up for a crashed node", "sV gV xV s", "promote n4"},
		{"the second step of that", "sV gV xV sV", "demote n2"},
		{"the only vote goes to the other node", "gV s", "promote n2"},
		{"the second step of that", "gV sV", "demote n1"},
		{"five to three, and on", "sV sV gV lV lV", "remove n4"},
	} {
		seats, now := seatsOf(tc.seats)
		step, ok := voteStep(seats, now)
		if got := step.String(); ok != (tc.want != "") || ok && got != tc.want {
			t.Errorf("%s: %s: got %q %v, want %q", tc.name, tc.seats, got, ok, tc.want)
		}
	}
}

// Whatever there is, the steps end, none of them lowers how many staying voters may fail or touches a crashed server, each could
// be committed, and all together raise that number if the first one was made from an odd number of voters.
func TestVoteStepsNeverCostTolerance(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		words := rapid.SliceOfN(rapid.SampledFrom(strings.Fields("sV sV sV s s+ gV g lV LV LV L xV x")), 1, 9).Draw(t, "seats")
		seats, now := seatsOf(strings.Join(words, " "))
		count := func() (voters, running, tolerance int) {
			staying := 0
			for _, s := range seats {
				if !s.Voter {
					continue
				}
				voters++
				if s.role == roleStaying || s.role == roleGoing {
					running++
				}
				if s.role == roleStaying {
					staying++
				}
			}
			return voters, running, staying - majority(voters)
		}
		voters, running, before := count()
		if voters == 0 || running < majority(voters) {
			t.Skip("no leader")
		}
		odd, first, steps := voters%2 == 1, before, 0
		for ; ; steps++ {
			step, ok := voteStep(seats, now)
			if !ok {
				break
			}
			if steps > 2*len(seats) {
				t.Fatalf("%v: no end", words)
			}
			for i := range seats {
				if seats[i].ID != step.node {
					continue
				}
				if seats[i].role == roleUnknown || seats[i].Voter == (step.act == actPromote) || seats[i].role == roleStaying && step.act != actPromote {
					t.Fatalf("%v: %v", words, step)
				}
				seats[i].Voter = step.act == actPromote
			}
			voters, running, after := count()
			if after < before || running < majority(voters) || voters > max(votersMax, len(words)) {
				t.Fatalf("%v: %v: %d voters, %d running, tolerance %d → %d", words, step, voters, running, before, after)
			}
			before = after
		}
		if odd && steps > 0 && before <= first {
			t.Fatalf("%v: %d steps for nothing: tolerance %d → %d", words, steps, first, before)
		}
	})
}

// voters lists who has a vote.
func (w *world) voters() string {
	w.raft.mu.Lock()
	defer w.raft.mu.Unlock()
	var ids []string
	for _, s := range w.raft.servers {
		if s.Voter {
			ids = append(ids, s.ID)
		}
	}
	return strings.Join(ids, " ")
}

// stop has a node stop in order, as a process does after SIGTERM, and returns how long it stayed for the others.
func (w *world) stop(id string) time.Duration {
	w.t.Helper()
	n := w.nodes[id]
	began := time.Now()
	if err := n.Withdraw(w.t.Context(), func(int) {}); err != nil && err != ErrNobodyElse {
		w.t.Errorf("%s: %v", id, err)
	}
	if err := n.AwaitExit(w.t.Context(), nil); err != nil {
		w.t.Errorf("%s: %v", id, err)
	}
	took := time.Since(began)
	n.leave()
	delete(w.nodes, id)
	return took
}

// Nodes that were stopped in order lose their votes when no other may fail, so that one can crash soon after.
func TestVotesFollowThoseWhoStay(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.cluster(5)
		w.stop("n4")
		w.stop("n5")
		w.await(10*time.Second, "three serve", func() bool { return w.serving("n1", "n2", "n3") })
		w.await(exitsSettle+time.Second, "three vote", func() bool { return w.voters() == "n1 n2 n3" })
		w.nodes["n3"].kill()
		delete(w.nodes, "n3")
		w.await(15*time.Second, "two serve", func() bool { return w.serving("n1", "n2") })
		time.Sleep(2 * awayFor)
		if got := w.voters(); got != "n1 n2 n3" {
			t.Errorf("after a crash these vote: %s", got)
		}
		for _, id := range []string{"n3", "n4", "n5"} {
			w.start(id, 5)
		}
		w.await(20*time.Second, "all vote again", func() bool { return len(w.voters()) == len("n1 n2 n3 n4 n5") })
	})
}

// A node that comes back after its server was removed stays a server while it catches up with the log.
func TestLateReturn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.cluster(2)
		w.stop("n2")
		isServer := func() bool {
			return slices.ContainsFunc(w.nodes["n1"].logs.Servers(), func(s Server) bool { return s.ID == "n2" })
		}
		w.await(2*awayFor, "n2 is removed", func() bool { return !isServer() })
		w.start("n3", 2)
		w.await(10*time.Second, "n2 has missed something", func() bool { return w.serving("n1", "n3") })
		w.lag = true
		n2 := w.start("n2", 2)
		w.await(5*time.Second, "n2 is a server again", isServer)
		for began := time.Now(); time.Since(began) < 5*time.Second; time.Sleep(5 * time.Millisecond) {
			if !isServer() {
				t.Fatalf("removed again after %v", time.Since(began))
			}
		}
		n2.logs.set(func(l *fakeLog) { l.lag = false })
		w.await(5*time.Second, "all serve", func() bool { return w.serving("n1", "n2", "n3") })
	})
}

// Five nodes become one, one after the other, and then three. Those who stay always serve.
func TestScaling(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.cluster(5)
		ids := []string{"n1", "n2", "n3", "n4", "n5"}
		for len(ids) > 1 {
			last := len(ids) - 1
			took := w.stop(ids[last])
			t.Logf("%s stopped after %v; voters: %s", ids[last], took, w.voters())
			if took > exitsSettle+2*time.Second {
				t.Errorf("%s took %v", ids[last], took)
			}
			ids = ids[:last]
			w.await(2*time.Second, "the rest serve", func() bool { return w.serving(ids...) })
		}
		w.start("n2", 5)
		w.start("n3", 5)
		w.await(10*time.Second, "three serve", func() bool { return w.serving("n1", "n2", "n3") && len(w.voters()) == len("n1 n2 n3") })
	})
}

// When all nodes are told to stop at about the same time, none waits for another and all keep their votes.
func TestFullStopKeepsAllVotes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.cluster(3)
		ended := make(chan time.Duration, 3)
		for _, id := range []string{"n3", "n2", "n1"} {
			n := w.nodes[id]
			go func() {
				began := time.Now()
				n.Withdraw(t.Context(), func(int) {})
				n.AwaitExit(t.Context(), nil)
				n.leave()
				ended <- time.Since(began)
			}()
			time.Sleep(exitsSettle / 3)
		}
		for range 3 {
			if took := <-ended; took > exitsSettle {
				t.Errorf("a node stopped after %v", took)
			}
		}
		if got := w.voters(); got != "n1 n2 n3" {
			t.Fatalf("these vote: %s", got)
		}
		clear(w.nodes)
		w.start("n2", 3)
		w.start("n3", 3)
		w.await(20*time.Second, "any two serve", func() bool { return w.serving("n2", "n3") })
	})
}

// A new node at the address of one that left takes its place, and its vote.
func TestNewNodeReplacesOneThatLeft(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.cluster(3)
		at := []string{"n1", "n2", "n3"}
		for i, id := range []string{"n4", "n5", "n6"} {
			old := w.others("")[0]
			w.stop(old)
			w.startAs(id, old, 3)
			ids := w.others("")
			w.await(10*time.Second, "the new node serves", func() bool { return w.serving(ids...) })
			w.await(time.Second, "it has a vote", func() bool {
				return strings.Contains(w.voters(), id) && len(strings.Fields(w.voters())) == 3 && !strings.Contains(w.voters(), old)
			})
			t.Log(at[i], "→", id, "; voters:", w.voters())
		}
	})
}

// Most nodes are told to stop at once, as when a StatefulSet is scaled down that manages its pods in parallel. The rest serve.
func TestMostStopAtOnce(t *testing.T) {
	for _, nodes := range []int{2, 3, 4, 5, 7} {
		for stay := 1; stay < nodes && stay < 3; stay++ {
			t.Run(fmt.Sprintf("%d to %d", nodes, stay), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					w.cluster(nodes)
					var all sync.WaitGroup
					var rest []string
					for i, id := range w.others("") {
						if i%(nodes/stay) == 0 && len(rest) < stay {
							rest = append(rest, id)
							continue
						}
						n := w.nodes[id]
						delete(w.nodes, id)
						all.Go(func() {
							began := time.Now()
							if err := n.Withdraw(t.Context(), func(int) {}); err != nil {
								t.Errorf("%s: %v", id, err)
							}
							n.AwaitExit(t.Context(), nil)
							if took := time.Since(began); took > exitsSettle+5*time.Second {
								t.Errorf("%s stayed for %v", id, took)
							}
							n.leave()
						})
					}
					all.Wait()
					w.await(2*time.Second, "the rest serve", func() bool { return w.serving(rest...) })
					if t.Logf("voters: %s", w.voters()); len(strings.Fields(w.voters()))%2 == 0 {
						t.Error("an even number of voters")
					}
				})
			})
		}
	}
}

// A leader that takes long to stop, since it has many clients, takes the votes of others that wait to stop meanwhile.
func TestLeaderIsSlowToStop(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.cluster(5)
		var all sync.WaitGroup
		stop := func(id string, clients time.Duration) {
			n := w.nodes[id]
			delete(w.nodes, id)
			all.Go(func() {
				if err := n.Withdraw(t.Context(), func(int) {}); err != nil {
					t.Errorf("%s: %v", id, err)
				}
				time.Sleep(clients)
				began := time.Now()
				n.AwaitExit(t.Context(), nil)
				if took := time.Since(began); took > exitsSettle+2*time.Second {
					t.Errorf("%s waited for %v", id, took)
				}
				n.leave()
			})
		}
		leader := w.raft.leaderID()
		stop(leader, 15*time.Second)
		w.await(5*time.Second, "the leader is about to leave", func() bool { // before the others, so that its vote would be the first
			_, state := w.memberBoot(leader)
			return state == Leaving
		})
		rest := w.others("")
		for _, id := range rest[1:] {
			stop(id, 0)
		}
		all.Wait()
		w.await(2*time.Second, "the last node serves", func() bool { return w.serving(rest[0]) })
	})
}

func TestForgotten(t *testing.T) {
	now := 3 * time.Hour
	known, view := memberHistory{}, &View{}
	var servers []Server
	add := func(node string, state MemberState, left bool, ago time.Duration) {
		m := member(node, node+"1", state)
		if m.Gossip = "10.0.0.1:7911"; left {
			m.Gossip = ""
		}
		view.Members = append(view.Members, m)
		known[node] = memberRecord{since: now - ago}
	}
	add("alive", Alive, false, 2*time.Hour)
	add("crashed", Dead, false, 2*time.Hour)
	add("left", Dead, true, 2*time.Hour)
	add("leftjustnow", Dead, true, time.Minute)
	add("votes", Dead, true, 2*time.Hour)
	servers = append(servers, Server{ID: "votes", Voter: true})
	list := func() string {
		return strings.Join(forgotten(view, known, func() []Server { return servers }, now), " ")
	}
	if got := list(); got != "left" {
		t.Errorf("got %q", got)
	}
	for i := range forgetBeyond {
		add(fmt.Sprint("replaced", i), Dead, true, time.Second)
	}
	if got := list(); got != "left leftjustnow" {
		t.Errorf("with many more: got %q", got)
	}

	// Crashed nodes that were replaced, as where disks go with their machines.
	view.Members = view.Members[:0]
	add("lately", Dead, false, time.Minute)
	add("votes", Dead, false, 9*time.Hour)
	for i := range forgetBeyond - 1 {
		add(fmt.Sprint("crashed", i), Dead, false, 2*time.Hour)
	}
	if got := list(); got != "" {
		t.Errorf("with %d crashed nodes: got %q", forgetBeyond, got)
	}
	add("first", Dead, false, 4*time.Hour)
	add("second", Dead, false, 3*time.Hour)
	if got := list(); got != "first second" {
		t.Errorf("with two crashed nodes more: got %q", got)
	}
	for i := range view.Members {
		known[view.Members[i].Node] = memberRecord{since: now - time.Minute}
	}
	if got := list(); got != "" {
		t.Errorf("with many nodes that crashed lately: got %q", got)
	}
}
