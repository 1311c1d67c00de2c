package meeting

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"innkeeper/channel/frame"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/errcode"
)

// node is a server that sends certain frames to whoever connects. It stays until the client goes, or ends the connection.
func node(t *testing.T, stays bool, frames ...string) client.Options {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ws, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		defer ws.CloseNow()
		for _, f := range frames {
			ws.Write(r.Context(), websocket.MessageText, []byte(f))
		}
		for stays {
			if _, _, err := ws.Read(r.Context()); err != nil {
				return
			}
		}
		ws.Close(websocket.StatusNormalClosure, "") // reads what the client still says
	}))
	t.Cleanup(server.Close)
	return client.Options{
		Next:  func() string { return server.Listener.Addr().String() },
		Retry: func(bool) time.Duration { return time.Hour },
	}
}

func connected(id string) string {
	return fmt.Sprintf(`{"action":4,"connectionId":%q,"connectionDetails":{"connectionKey":"k"}}`, id)
}

// soon is a time behind all that these tests do.
var soon = time.Now().Add(time.Hour).UnixMilli()

func member(action int, id, data string) string {
	return fmt.Sprintf(`{"action":%d,"id":%q,"clientId":"ann","connectionId":"x","data":%q,"timestamp":%d}`, action, id, data, soon)
}

func event(member string) string {
	return `{"action":14,"channel":"c","channelSerial":"1","presence":[` + member + `]}`
}

func page(serial string, members ...string) string {
	return fmt.Sprintf(`{"action":16,"channel":"c","channelSerial":%q,"presence":[%s]}`, serial, strings.Join(members, ","))
}

// present runs a guest with the member ann, who is confirmed, until the test ends.
func present(t *testing.T, m *Meeting) *Guest {
	t.Helper()
	confirmed := make(chan struct{})
	o := node(t, true, connected("x"), `{"action":11,"channel":"c","channelSerial":"0"}`, `{"action":1,"msgSerial":0,"count":1}`)
	ann := m.Invite("ann", o)
	ann.Say("c", frame.Member{Action: frame.Enter, ClientID: "ann"})
	ann.On = told{ann, confirmed}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); ann.Run(ctx) }()
	t.Cleanup(func() { stop(); <-ended })
	<-confirmed
	return ann
}

// told closes a channel at the first answer.
type told struct {
	*Guest
	confirmed chan struct{}
}

func (e told) Answered(*client.Publish, []string, *errcode.Error) { close(e.confirmed) }

// A guest keeps the set of members as SDKs do, and complains of what must not be.
func TestGuestJudges(t *testing.T) {
	const (
		enter, leave, update, here = 2, 3, 4, 1
		empty                      = `{"action":11,"channel":"c","channelSerial":"0"}`
		full                       = `{"action":11,"channel":"c","channelSerial":"0","flags":1}`
	)
	for name, c := range map[string]struct {
		frames []string
		sees   []string
		wrong  string // "" when all is well
	}{
		"events":                     {[]string{empty, event(member(enter, "x:0:0", "a")), event(member(update, "x:1:0", "b"))}, []string{"ann@x=b"}, ""},
		"an older word":              {[]string{empty, event(member(enter, "x:3:0", "a")), event(member(update, "x:2:0", "b"))}, []string{"ann@x=a"}, ""},
		"she leaves":                 {[]string{empty, event(member(enter, "x:0:0", "a")), event(member(leave, "x:1:0", ""))}, nil, ""},
		"she is said to leave":       {[]string{empty, event(member(enter, "x:0:0", "a")), event(member(leave, "~2", ""))}, nil, "saw ann@x leave c"},
		"a sync in two pages":        {[]string{full, page("s:more", member(here, "x:0:0", "a")), page("s:")}, []string{"ann@x=a"}, ""},
		"a sync without her":         {[]string{empty, event(member(enter, "x:0:0", "a")), full, page("s:")}, nil, "saw ann@x leave c"},
		"left before her page comes": {[]string{full, event(member(leave, "x:5:0", "")), page("s:", member(here, "x:0:0", "a"))}, nil, ""},
		"lost continuity":            {[]string{`{"action":11,"channel":"c","error":{"code":80020}}`}, nil, "without continuity"},
		"refused":                    {[]string{empty, `{"action":2,"msgSerial":0,"count":1,"error":{"code":40160}}`}, nil, "was refused"},
		"an answer to nothing":       {[]string{empty, `{"action":1,"msgSerial":7,"count":1}`}, nil, "which is not the next"},
	} {
		t.Run(name, func(t *testing.T) {
			m := &Meeting{Channels: []string{"c"}}
			present(t, m)
			ctx, stop := context.WithCancel(t.Context())
			o := node(t, false, append([]string{connected("y")}, c.frames...)...)
			o.Retry = func(bool) time.Duration { stop(); return 0 }
			bob := m.Invite("bob", o)
			if name == "refused" {
				bob.Say("c", frame.Member{Action: frame.Enter, ClientID: "bob"})
			}
			bob.Run(ctx)
			m.judging.Wait()
			if got := bob.Channel("c").Presence.List(); !slices.Equal(got, c.sees) {
				t.Errorf("it sees %q, want %q", got, c.sees)
			}
			if said := strings.Join(m.Wrong(), "; "); said == "" != (c.wrong == "") || !strings.Contains(said, c.wrong) {
				t.Errorf("it complains %q, want %q", said, c.wrong)
			}
		})
	}
}

// A member may vanish when its connection is gone, or its own word may be what was missed.
func TestWhoMayVanish(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Guest)
		wrong  int
	}{
		"lives":         {func(*Guest) {}, 1},
		"left for good": {func(ann *Guest) { ann.Leave(false) }, 0},
		"changes":       {func(ann *Guest) { ann.Say("c", frame.Member{Action: frame.Update, ClientID: "ann"}) }, 1},
		"has left":      {func(ann *Guest) { ann.Say("c", frame.Member{Action: frame.Leave, ClientID: "ann"}) }, 0},
		"came and went": {func(ann *Guest) {
			ann.Say("c", frame.Member{Action: frame.Leave, ClientID: "ann"})
			ann.Say("c", frame.Member{Action: frame.Enter, ClientID: "ann"})
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			m := &Meeting{Channels: []string{"c"}}
			c.change(present(t, m))
			m.Vanished("bob", "c", client.Member{ClientID: "ann", ConnID: "x"}, time.Now())
			if wrong := m.Wrong(); len(wrong) != c.wrong {
				t.Errorf("%q, want %d", wrong, c.wrong)
			}
			m.Vanished("bob", "c", client.Member{ClientID: "ann", ConnID: "another"}, time.Now())
			if wrong := m.Wrong(); len(wrong) != c.wrong {
				t.Errorf("another connection: %q", wrong)
			}
		})
	}
}
