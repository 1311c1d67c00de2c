// Package meeting judges presence: clients enter, update and leave on some channels, and whenever nobody changes anything
// all of them and all nodes must agree on who is there. Between these moments no client whose connection lives may be seen
// leaving unless it said so.
package meeting

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// Meeting is the channels, the clients and what was found wrong.
type Meeting struct {
	Channels []string
	Guests   []*Guest
	Note     func(format string, args ...any) // writes a line into a timeline; nil drops it
	// Gaps allows that clients are told of lost continuity.
	Gaps bool
	// Stranger is called, outside of all locks, when a member vanished that is no guest's. It may be nil.
	Stranger func(witness, name string, who client.Member)

	judging sync.WaitGroup

	mu       sync.Mutex
	wrong    []string
	vanished int
	lost     int
}

// Guest is a client that is present and watches who else is.
type Guest struct {
	*client.Client
	client.Ignore
	Name    string
	meeting *Meeting
	conn    string // id of the last connection
}

// wrongMax bounds how many violations are kept.
const wrongMax = 50

// Invite adds a guest that comes online once it runs. o.On is set here.
func (m *Meeting) Invite(name string, o client.Options) *Guest {
	g := &Guest{Name: name, meeting: m}
	o.On = g
	g.Client = client.New(o)
	for _, name := range m.Channels {
		g.Attach(name, 0)
	}
	g.Connect()
	m.Guests = append(m.Guests, g)
	return g
}

// Run keeps all guests connected until ctx ends, and waits until everything that they saw is judged.
func (m *Meeting) Run(ctx context.Context) {
	var running sync.WaitGroup
	for _, g := range m.Guests {
		running.Go(func() { g.Run(ctx) })
	}
	running.Wait()
	m.judging.Wait()
}

// Stir lets a random guest say something of one of its members, or lose its socket.
func (m *Meeting) Stir(rng *rand.Rand) {
	g := m.Guests[rng.IntN(len(m.Guests))]
	if rng.IntN(12) == 0 {
		g.Break()
		return
	}
	said := frame.Member{
		Action:   [...]frame.PresenceAction{frame.Enter, frame.Update, frame.Leave}[rng.IntN(3)],
		ClientID: fmt.Sprintf("%s-%d", g.Name, rng.IntN(3)),
	}
	if said.Action != frame.Leave {
		said.Kind, said.Data = frame.StringData, []byte(strconv.Itoa(rng.IntN(1000)))
	}
	g.Say(m.Channels[rng.IntN(len(m.Channels))], said)
}

// Say lets one of the guest's members enter, update or leave.
func (g *Guest) Say(name string, m frame.Member) {
	g.Lock()
	defer g.Unlock()
	if g.IsOnline() {
		g.Announce(name, m)
	}
}

// Break closes the guest's socket. The guest comes back.
func (g *Guest) Break() {
	g.Lock()
	defer g.Unlock()
	if g.IsOnline() {
		g.Drop(true)
	}
}

// Leave ends the guest for good: in order, or by a socket that closes.
func (g *Guest) Leave(orderly bool) {
	g.Lock()
	defer g.Unlock()
	if orderly {
		g.Close()
	} else {
		g.Drop(false)
		g.Forget()
	}
}

// Connected implements client.Events.
func (g *Guest) Connected(pm *wire.ProtocolMessage, resumed bool) {
	g.meeting.note("%s is connection %s (resumed: %v): %v", g.Name, pm.ConnectionID, resumed, pm.Error)
	if !resumed && g.conn != "" && !g.meeting.Gaps {
		g.meeting.Blame("%s: connection %s was not resumed: %v", g.Name, g.conn, pm.Error)
	}
	g.conn = pm.ConnectionID
}

// Disconnected implements client.Events.
func (g *Guest) Disconnected(_ client.Cause, reason string) {
	g.meeting.note("%s is disconnected: %s", g.Name, reason)
}

// Attached implements client.Events.
func (g *Guest) Attached(ch *client.Channel, pm *wire.ProtocolMessage, _ bool) {
	g.meeting.note("%s is attached to %s with flags %x, %v", g.Name, ch.Name, pm.Flags, pm.Error)
	if pm.Error == nil {
		return
	}
	if !g.meeting.Gaps {
		g.meeting.Blame("%s: channel %s goes on without continuity: %v", g.Name, ch.Name, pm.Error)
	}
	g.meeting.mu.Lock()
	g.meeting.lost++
	g.meeting.mu.Unlock()
}

// Released implements client.Events.
func (g *Guest) Released(ch *client.Channel, cause client.Cause, reason string) {
	if cause == client.ByRefusal {
		g.meeting.Blame("%s: channel %s was refused: %s", g.Name, ch.Name, reason)
	}
}

// Answered implements client.Events.
func (g *Guest) Answered(p *client.Publish, _ []string, err *errcode.Error) {
	if err != nil {
		g.meeting.Blame("%s: %v on %s was refused: %v", g.Name, p.Members, p.Channel, err)
	}
}

// Failed implements client.Events.
func (g *Guest) Failed(format string, args ...any) {
	g.meeting.Blame("%s: %s", g.Name, fmt.Sprintf(format, args...))
}

// Vanished implements client.Events. Other guests are looked at later, since this one's lock is held.
func (g *Guest) Vanished(ch *client.Channel, m *frame.Member, at time.Time) {
	who := client.Member{ClientID: m.ClientID, ConnID: m.ConnID}
	g.meeting.judging.Go(func() { g.meeting.Vanished(g.Name, ch.Name, who, at) })
}

// Vanished judges that a witness saw a member go that had not left. That is wrong while its connection lives and the server
// had confirmed it before: its own word may otherwise be what was missed. Clients that were told of lost continuity may miss
// members whose gateway died until these enter again; they do not report them.
func (m *Meeting) Vanished(witness, name string, who client.Member, at time.Time) {
	m.mu.Lock()
	m.vanished++
	m.mu.Unlock()
	m.note("%s sees %v vanish from %s", witness, who, name)
	known := false
	for _, g := range m.Guests {
		g.Lock()
		since, present := g.IsPresent(name, who)
		known = known || g.ConnectionID() == who.ConnID
		lives := g.IsOnline() && g.Away() < client.RemainTime
		g.Unlock()
		if present && lives && !since.IsZero() && since.Before(at) {
			m.Blame("%s saw %v leave %s, whose connection lives", witness, who, name)
		}
	}
	if !known && m.Stranger != nil {
		m.Stranger(witness, name, who)
	}
}

// View is somebody else who must see what the guests see: a node, an official SDK.
type View struct {
	Who string
	See func(name string) ([]string, error) // client@connection=data, in any order
}

// Disagreement returns who sees something else than there is, "" when nobody does. More lists the members that are no
// guests'; it may be nil.
func (m *Meeting) Disagreement(more func(name string) []string, views []View) string {
	var wrong []string
	asked := 0
	for _, name := range m.Channels {
		var want []string
		if more != nil {
			want = slices.Clone(more(name))
		}
		for _, g := range m.Guests {
			g.Lock()
			want = append(want, g.Entered(name)...)
			g.Unlock()
		}
		slices.Sort(want)
		compare := func(who string, got []string) {
			if asked++; !slices.Equal(got, want) {
				wrong = append(wrong, fmt.Sprintf("%s on %s sees %v, want %v", who, name, got, want))
			}
		}
		for _, g := range m.Guests {
			g.Lock()
			online := g.IsOnline()
			got, ok := g.Present(name)
			g.Unlock()
			switch {
			case !online:
			case !ok:
				return g.Name + " still waits for something on " + name
			default:
				compare(g.Name, got)
			}
		}
		for _, v := range views {
			got, err := v.See(name)
			if err != nil {
				return v.Who + ": " + err.Error()
			}
			got = slices.Clone(got)
			slices.Sort(got)
			compare(v.Who, got)
		}
	}
	if len(wrong) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d views are wrong; %s", len(wrong), asked, wrong[0])
}

// Blame notes a violation.
func (m *Meeting) Blame(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	m.note("%s", text)
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.wrong) < wrongMax {
		m.wrong = append(m.wrong, text)
	}
}

// Wrong returns the violations.
func (m *Meeting) Wrong() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.wrong)
}

// Counts returns how many members vanished, and how often guests were told of lost continuity.
func (m *Meeting) Counts() (vanished, lost int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.vanished, m.lost
}

func (m *Meeting) note(format string, args ...any) {
	if m.Note != nil {
		m.Note(format, args...)
	}
}
