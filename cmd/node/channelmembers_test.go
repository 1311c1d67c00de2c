package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/backend/pull"
)

// enterAs connects a user and waits until its presence enter is confirmed.
func (r *running) enterAs(user, channel string) *client {
	r.t.Helper()
	c := r.connect("format=json&clientId=" + url.QueryEscape(user))
	c.send(wire.AppendAttach(nil, c.format, &wire.Attach{Channel: channel, Flags: wire.ModePresence}))
	c.expect(wire.ActionAttached)
	c.send(wire.AppendClientPresence(nil, c.format, channel, 0, frame.Member{Action: frame.Enter, ClientID: user}))
	for pm := c.next(); pm.Action != wire.ActionAck; pm = c.next() {
		if pm.Action != wire.ActionPresence && pm.Action != wire.ActionSync {
			r.t.Fatalf("got %v (%v), want an acknowledgment", pm.Action, pm.Error)
		}
	}
	return c
}

// loggedUsers reads GET /members one member at a time.
func (r *running) loggedUsers(query string) (users []string) {
	r.t.Helper()
	for cursor := ""; ; {
		var page struct {
			Members []pull.Member
			Next    string
		}
		r.get("/members?limit=1&cursor="+cursor+query, &page)
		for _, m := range page.Members {
			users = append(users, m.Channel+"/"+m.User)
		}
		if cursor = page.Next; cursor == "" {
			slices.Sort(users)
			return users
		}
	}
}

func TestMemberEventsAreDeliveredListedAndRestored(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var received []string // without repetitions
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var batch struct {
			Events []struct{ Type, User string }
		}
		json.NewDecoder(r.Body).Decode(&batch)
		mu.Lock()
		defer mu.Unlock()
		for _, e := range batch.Events {
			if text := e.Type + " " + e.User; !slices.Contains(received, text) {
				received = append(received, text)
			}
		}
	}))
	t.Cleanup(hook.Close)
	await := func(n *running, want ...string) {
		t.Helper()
		n.until(fmt.Sprint(want), func() bool {
			mu.Lock()
			defer mu.Unlock()
			return slices.Equal(received, want)
		})
	}
	configure := func(dir string) config.Config {
		c := settings(dir)
		c.StateEvents.RestartGrace = 200 * time.Millisecond
		c.Apps[0].Rules = []config.Rule{{ID: "online", Source: "channel.members", Channels: "^chat:", Target: config.Target{URL: hook.URL}}}
		return c
	}
	n := run(t, configure(t.TempDir())).ready()

	n.enterAs("zoë", "chat:a")
	n.enterAs("zoë", "chat:a")
	bob := n.enterAs("bob", "chat:a")
	n.enterAs("bob", "other")
	if got := n.loggedUsers(""); !slices.Equal(got, []string{"chat:a/bob", "chat:a/zoë", "other/bob"}) {
		t.Errorf("confirmed users are listed as %v", got)
	}
	if got := n.loggedUsers("&channel=other"); !slices.Equal(got, []string{"other/bob"}) {
		t.Errorf("one channel is listed as %v", got)
	}
	bob.send(wire.AppendClose(nil, bob.format))
	await(n, "member_added zoë", "member_added bob", "member_removed bob")
	var pulled struct{ Events []struct{ Type string } }
	if n.get("/events?types=member_removed", &pulled); len(pulled.Events) != 1 {
		t.Errorf("pulled %v", pulled.Events)
	}

	backup, dir := filepath.Join(t.TempDir(), "backup"), t.TempDir()
	f, err := os.Create(backup)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := n.boot.Load().view.Store.Backup(f); err != nil {
		t.Fatal(err)
	}
	n.Kill()
	n.end()
	if _, _, err := Restore(t.Context(), backup, "", dir); err != nil {
		t.Fatal(err)
	}
	await(run(t, configure(dir)).ready(), "member_added zoë", "member_added bob", "member_removed bob", "gap ", "member_removed zoë")
}

func TestMemberEventsAreOffByDefault(t *testing.T) {
	t.Parallel()
	n := run(t, settings(t.TempDir())).ready()
	n.enterAs("ada", "chat:a")
	if stats := n.boot.Load().view.Store.Stats(); stats.ChannelMembers != 0 {
		t.Errorf("the log has %d members", stats.ChannelMembers)
	}
	res, body := request(t, http.MethodGet, "http://"+n.ClientAddr()+"/members", rootKey, "", nil)
	if res.StatusCode != http.StatusBadRequest || !strings.Contains(string(body), "member_events: true") {
		t.Errorf("GET /members: %s %s", res.Status, body)
	}
}
