package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/meeting"
	"innkeeper/transport/ably/wire"
)

// assembly is clients that are present on channels while nodes are killed. Package meeting judges our own; those of an
// official SDK take part where there is one.
type assembly struct {
	*meeting.Meeting
	procs    []*proc
	sdk      *attendants // nil: no official SDK takes part
	why      string      // it does not
	watching sync.WaitGroup

	mu      sync.Mutex
	leaves  map[sighting]string // of members of the SDK that did not say so, and who saw each first
	settled time.Time           // the last quiet moment
	quiets  []time.Duration     // until all agreed
	changes int
	still   bool
}

// sighting is a member that somebody saw vanish.
type sighting struct {
	channel string
	client.Member
}

const (
	attendeesPerNode = 2
	meetingRooms     = 5
	syncAge          = time.Second // how old a presence set may be when it arrives, on a busy machine
	quietMax         = 30 * time.Second
	stirEvery        = 100 * time.Millisecond
)

// assemble has clients enter, and change what they say, until ctx ends.
func assemble(ctx context.Context, procs []*proc, path string) *assembly {
	s := &assembly{Meeting: &meeting.Meeting{}, procs: procs, leaves: map[sighting]string{}, settled: time.Now()}
	s.Stranger = s.sawLeave
	for i := range meetingRooms {
		s.Channels = append(s.Channels, fmt.Sprintf("meet:%d", i))
	}
	for i := range attendeesPerNode * len(procs) {
		s.Invite(fmt.Sprint("raw", i), client.Options{
			Endpoint: client.Endpoint{Key: demoKey, Format: wire.Format(i % 2)}, SyncAge: syncAge, Next: elsewhere(procs, i, new(*proc)), Retry: retry,
		})
	}
	s.watching.Go(func() { s.Run(ctx) })
	s.sdk, s.why = startAttendants(path, procs, s.Channels)
	s.watching.Go(func() { s.stir(ctx) })
	return s
}

// sawLeave notes that somebody saw a member of the SDK vanish.
func (s *assembly) sawLeave(witness, channel string, who client.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := (sighting{channel, who}); s.leaves[l] == "" {
		s.leaves[l] = witness
	}
}

// stir has clients say something, now one and then another.
func (s *assembly) stir(ctx context.Context) {
	rng := rand.New(rand.NewPCG(1, 2))
	tick := time.NewTicker(stirEvery)
	defer tick.Stop()
	for n := 0; ; n++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		s.mu.Lock()
		still := s.still
		if !still {
			s.changes++
		}
		s.mu.Unlock()
		switch {
		case still:
		case n%5 == 0 && s.sdk != nil:
			s.sdk.stir()
		default:
			s.Stir(rng)
		}
	}
}

// rest has everybody say nothing until all agree, and then go on.
func (s *assembly) rest(ctx context.Context, when string) {
	s.hush(true)
	defer s.hush(false)
	began, why := time.Now(), ""
	if poll(ctx, quietMax, func() bool { why = s.disagreement(ctx); return why == "" }) {
		s.mu.Lock()
		s.quiets = append(s.quiets, time.Since(began))
		s.mu.Unlock()
	} else if ctx.Err() == nil {
		s.Blame("%s, %v after the last change: %s", when, quietMax, why)
	}
	s.judge()
}

func (s *assembly) hush(still bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.still = still
}

// judge looks at the members of the SDK that were seen vanishing: each is wrong of one that was meant to be there all the
// time. Of others, their own word may be what was missed.
func (s *assembly) judge() {
	s.mu.Lock()
	leaves := s.leaves
	s.leaves, s.settled = map[sighting]string{}, time.Now()
	s.mu.Unlock()
	if s.sdk == nil {
		return
	}
	for l, witness := range leaves {
		if slices.Contains(s.sdk.steady, l.channel+" "+l.String()) {
			s.Blame("%s saw %v leave %s, whose connection lives", witness, l.Member, l.channel)
		}
	}
	s.sdk.settle()
}

// disagreement returns who sees something else than there is, "" when nobody does.
func (s *assembly) disagreement(ctx context.Context) string {
	theirs := &attendantsView{}
	if s.sdk != nil {
		var err error
		if theirs, err = s.sdk.look(); err != nil {
			return err.Error()
		}
		s.mu.Lock()
		settled := s.settled
		s.mu.Unlock()
		for _, l := range theirs.Leaves { // the script does not say when, but since the last quiet moment
			s.Vanished("ably-js "+l[3], l[0], client.Member{ClientID: l[1], ConnID: l[2]}, settled)
		}
		for _, text := range theirs.Trouble {
			s.Blame("%s", text)
		}
	}
	var views []meeting.View
	for i, sees := range theirs.Sees {
		views = append(views, meeting.View{Who: fmt.Sprint("ably-js ", i), See: func(name string) ([]string, error) { return sees[name], nil }})
	}
	for _, p := range s.procs {
		views = append(views, meeting.View{Who: p.Name, See: func(name string) ([]string, error) { return p.present(ctx, name) }})
	}
	return s.Disagreement(func(name string) []string { return theirs.Means[name] }, views)
}

// present is who is present on a channel, as a node says over REST.
func (p *proc) present(ctx context.Context, name string) (list []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var members []struct{ ClientID, ConnectionID, Data string }
	if _, err := guest.Call(ctx, "GET", p.Client, "/channels/"+name+"/presence?limit=1000", &members); err != nil {
		return nil, err
	}
	for _, m := range members {
		list = append(list, client.Member{ClientID: m.ClientID, ConnID: m.ConnectionID}.String()+"="+m.Data)
	}
	return list, nil
}

// end lets one guest go in order and another without a word, waits until everybody has noticed, and says what was wrong.
func (s *assembly) end(ctx context.Context, stop func()) (wrong []string) {
	s.Guests[0].Leave(true)
	s.Guests[1].Leave(false)
	s.rest(ctx, "at the end")
	stop()
	s.watching.Wait()
	if s.sdk != nil {
		s.sdk.close()
	}
	for _, text := range s.Wrong() {
		wrong = append(wrong, "presence: "+text)
	}
	return wrong
}

func (s *assembly) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	others := "no official SDK (" + s.why + ")"
	if s.sdk != nil {
		others = fmt.Sprintf("%d clients of ably-js", len(s.procs))
	}
	return fmt.Sprintf("%d raw clients and %s were present on %d channels and changed that %d times; at %d quiet moments they and all nodes agreed after %s",
		len(s.Guests), others, len(s.Channels), s.changes, len(s.quiets), tails(slices.Clone(s.quiets)))
}
