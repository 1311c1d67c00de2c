package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"innkeeper/cluster"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

// TestNodesThatLackMessages: before the next node is removed, the runbook waits for what "messages usage" says of all of them.
func TestNodesThatLackMessages(t *testing.T) {
	t.Parallel()
	var status cluster.Status
	for _, n := range []struct{ node, state, page string }{
		{"n1", "alive", `{"node":"n1","messages":[{"app":"demo","namespace":"chat","channels":3}]}`},
		{"n2", "alive", `{"node":"n2","partitions_lacking":7,"fetched_bytes":12000000}`},
		{"n3", "leaving", `{"node":"n3","refusing":true,"partitions_copying":5}`},
		{"n4", "alive", `{"node":"n1"}`}, // announces an address of its own host
		{"gw-n5", "alive", ""},           // a gateway node
		{"n6", "dead", `{"node":"n6","partitions_lacking":8}`},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == "/cluster":
				s := status
				s.Node = n.node
				json.NewEncoder(w).Encode(s)
			case n.page == "":
				http.NotFound(w, r)
			default:
				io.WriteString(w, n.page)
			}
		}))
		defer server.Close()
		status.Members = append(status.Members, cluster.MemberStatus{Node: n.node, State: n.state, Admin: strings.TrimPrefix(server.URL, "http://")})
	}
	status.Members = append(status.Members, cluster.MemberStatus{Node: "n7", State: "alive"})
	former, restarted := status.Members[1], status.Members[1] // n2 was restarted at another address, and again at the same
	former.Admin, restarted.State = status.Members[3].Admin, "joining"
	status.Members = append(slices.Insert(status.Members, 1, former), restarted)
	b := begin(t, nil, nil, "messages", "usage", "--admin", status.Members[0].Admin)
	if out := b.done(); !strings.Contains(out, "demo  chat") {
		t.Errorf("got %s", out)
	}
	said := b.err.String()
	for _, part := range []string{"node n2 still fetches messages of 7 partitions from other nodes; 12 MB", "node n3 refuses", "node n3 is stopping", "node n3 still copies messages of 5 partitions to", "is unknown", "\nn4: ", "\nn7: "} {
		if !strings.Contains(said, part) {
			t.Errorf("%q is missing in:\n%s", part, said)
		}
	}
	if strings.Count(said, "n2") != 1 {
		t.Errorf("a restarted node is named more than once:\n%s", said)
	}
	if strings.Contains(said, "n5") || strings.Contains(said, "n6") {
		t.Errorf("nodes without messages are named:\n%s", said)
	}
}

// TestImportedLines: what is edited is published as it was last, and what is deleted is not.
func TestImportedLines(t *testing.T) {
	t.Parallel()
	var got []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); r.Method == http.MethodPost {
			got = append(got, string(body))
		}
		io.WriteString(w, "{}")
	}))
	defer server.Close()
	b := begin(t, nil, strings.NewReader(`{"id":"a:0","name":"n","data":"{}","encoding":"json","clientId":"ada","serial":"s1","timestamp":1}

{"id":"b:0","data":"new","action":1,"serial":"s2","version":{"serial":"s4"}}
{"id":"c:0","data":"secret","action":2,"serial":"s3","version":{"serial":"s5"}}
`), "messages", "import", "chat:a", "--url", server.URL, "--key", "demo.root:geheim")
	b.done()
	want := `{"clientId":"ada","data":"{}","encoding":"json","extras":{"imported":true},"id":"a:0","name":"n"} {"data":"new","extras":{"imported":true},"id":"b:0"}`
	if strings.Join(got, " ") != want || b.err.String() != "innkeeper: 2 messages stored, 1 skipped (1 deleted, 0 already published), 0 rejected\n" {
		t.Errorf("published %s\nwant      %s\n%s", got, want, b.err.String())
	}
}

// TestInterruptedImport: whether the message that was being published has arrived is unknown, so the import continues with its line.
func TestInterruptedImport(t *testing.T) {
	t.Parallel()
	arrived := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); !strings.Contains(string(body), "last") {
			io.WriteString(w, "{}")
			return
		}
		close(arrived)
		<-r.Context().Done()
	}))
	defer server.Close()
	b := begin(t, nil, strings.NewReader("\ufeff"+`{"data":"one"}

{"data":"two"}
{"data":"last"}
`), "messages", "import", "chat:a", "--url", server.URL, "--key", "demo.root:geheim")
	<-arrived
	b.signals <- syscall.SIGINT
	if code := b.exit(); code != terminal.ExitRefused || !strings.Contains(b.err.String(), "published 2 messages. Continue with line 4:") {
		t.Errorf("code %d, %s", code, b.err.String())
	}
}

// TestDeletedMessagesStayDeleted takes the messages of a channel to another one, as a node shows them.
func TestDeletedMessagesStayDeleted(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	text, err := os.ReadFile(s.file)
	if err != nil {
		t.Fatal(err)
	}
	text = bytes.Replace(text, []byte("apps: [{id: demo,"), []byte("apps: [{id: demo, namespaces: [{id: chat, mutable_messages: true}],"), 1)
	if err := os.WriteFile(s.file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	s.serve(t).ready(s)
	for _, id := range []string{"kept", "edited", "deleted"} {
		if !s.publish("chat:a", id) {
			t.Fatalf("%s was not published", id)
		}
	}
	var list []struct{ ID, Data, Serial string }
	s.get(t, "/channels/chat:a/messages?direction=forwards", &list)
	for i, change := range []string{1: `{"action":1,"data":"new"}`, 2: `{"action":2}`} {
		if change != "" {
			s.change(t, "/channels/chat:a/messages/"+list[i].Serial, change)
		}
	}
	exported := begin(t, s.reach(), nil, "messages", "export", "chat:a").done()
	if n := strings.Count(exported, "\n"); n != 3 {
		t.Errorf("%d lines were exported, want 3:\n%s", n, exported)
	}
	begin(t, s.reach(), strings.NewReader(exported), "messages", "import", "chat:b").done()
	list = nil
	s.get(t, "/channels/chat:b/messages?direction=forwards", &list)
	if len(list) != 2 || list[0].Data != "kept" || list[1].Data != "new" {
		t.Errorf("imported were %+v", list)
	}
}

// change edits or deletes a message.
func (s site) change(t *testing.T, path, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPatch, "http://"+s.client+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.SetBasicAuth("demo.root", "geheim")
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if answer, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK {
		t.Fatalf("PATCH %s: %s %s", path, res.Status, answer)
	}
}

// TestSignalEndsReading: a command that waits for its standard input, as at a terminal, ends with Ctrl-C.
func TestSignalEndsReading(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args []string
		says string
	}{
		{[]string{"messages", "import", "chat:a", "--url", "127.0.0.1:1"}, "stopped by a signal; published 0 messages. Continue with line 1:"},
		{[]string{"context", "add", "prod", "--admin", "127.0.0.1:1", "--token-file", "-"}, "interrupted"},
	} {
		stdin, _ := io.Pipe() // of which nothing ever comes
		b := begin(t, []string{"XDG_CONFIG_HOME=" + t.TempDir()}, stdin, c.args...)
		b.signals <- syscall.SIGINT
		if code := b.exit(); code != terminal.ExitRefused || !strings.Contains(b.err.String(), c.says) {
			t.Errorf("%q: code %d, %s", c.args, code, b.err.String())
		}
	}
}
