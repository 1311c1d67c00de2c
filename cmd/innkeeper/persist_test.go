package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// lasting are three nodes that keep messages of chat: on disk.
func lasting(t *testing.T) []site {
	sites := make([]site, 3)
	var join []string
	for i := range sites {
		sites[i] = newSite(t, filepath.Join(t.TempDir(), "data"))
		join = append(join, fmt.Sprintf("%q", sites[i].gossip))
	}
	for _, s := range sites {
		text := fmt.Sprintf(`node: {data_dir: %q, listen: %q, admin_listen: %q, cluster_listen: %q, gossip_listen: %q, bootstrap_expect: 3, join: [%s]}
apps: [{id: demo, keys: [{key: "demo.root:geheim"}], namespaces: [{id: chat, persist: 72h, mutable_messages: true}]}]
cluster: {partitions: 8}
log: {level: warn}
`, s.dir, s.client, s.admin, s.cluster, s.gossip, strings.Join(join, ", "))
		if err := os.WriteFile(s.file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return sites
}

// copied says whether all partitions that the node serves have their replicas.
func (s site) copied() bool {
	res, err := http.Get("http://" + s.admin + "/metrics")
	if err != nil {
		return false
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	return err == nil && strings.Contains(string(text), "\ninnkeeper_partitions_uncopied 0\n")
}

// publish publishes a message under an id, which is also its text. It is true when it was acknowledged.
func (s site) publish(channel, id string) bool {
	body := strings.NewReader(fmt.Sprintf(`{"id":%q,"data":%q}`, id, id))
	req, err := http.NewRequest(http.MethodPost, "http://"+s.client+"/channels/"+channel+"/messages", body)
	if err != nil {
		return false
	}
	req.SetBasicAuth("demo.root", "geheim")
	req.Header.Set("Content-Type", "application/json")
	res, err := (&http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}).Do(req)
	return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusCreated
}

// deletes exports two channels, deletes the messages of one, and imports them into a third.
func (s site) deletes(t *testing.T, first, second int) {
	t.Helper()
	export := func(channel string) string {
		code, out, errs := command("messages", "export", channel, "--url", s.client, "--key", "demo.root:geheim")
		if code != terminal.ExitOK {
			t.Fatalf("export: code %d, %s", code, errs)
		}
		return out
	}
	if n := strings.Count(export("chat:0"), "\n"); n != first {
		t.Errorf("%d messages were exported, want %d", n, first)
	}
	if code, out, errs := command("messages", "usage", "--channels", "5", "--admin", s.admin); code != terminal.ExitOK || !strings.Contains(out, "demo  chat ") || !strings.Contains(out, "demo  chat:") {
		t.Errorf("usage: code %d, %s%s", code, out, errs)
	}
	if code, _, errs := command("messages", "delete", "dmeo", "chat:0", "--admin", s.admin); code != terminal.ExitRefused || !strings.Contains(errs, "there are: demo") {
		t.Errorf("delete from an unknown app: code %d, %s", code, errs)
	}
	counted := fmt.Sprintf("(messages: %d, channels: 1)", first)
	if code, out, errs := command("messages", "delete", "demo", "chat:0", "--wait", "--admin", s.admin); code != terminal.ExitOK || !strings.Contains(out, counted) {
		t.Fatalf("delete: code %d, %s%s", code, out, errs)
	}
	if left := export("chat:0"); left != "" {
		t.Errorf("deleted messages are still there: %s", left)
	}
	if code, out, errs := command("messages", "deletions", "--admin", s.admin); code != terminal.ExitOK || !strings.HasSuffix(out, "demo  chat:0   *       erased\n") {
		t.Errorf("deletions: code %d, %s%s", code, out, errs)
	}
	if code, out, errs := command("messages", "delete", "demo", "--client-id", "nobody", "--admin", s.admin); code != terminal.ExitOK || !strings.HasPrefix(out, "found no messages") {
		t.Errorf("delete of an unknown client: code %d, %s%s", code, out, errs)
	}
	if code, out, errs := command("messages", "accept-loss", "--admin", s.admin); code != terminal.ExitOK || !strings.Contains(out, "no damaged messages") {
		t.Errorf("accept-loss: code %d, %s%s", code, out, errs)
	}
	if n := strings.Count(export("chat:1"), "\n"); n != second {
		t.Errorf("another channel has %d messages, want %d", n, second)
	}
}

// restores makes a backup with messages, and another cluster of it, which has what was published on chat:0.
func (s site) restores(t *testing.T, said []string) {
	t.Helper()
	dir := t.TempDir()
	backup := filepath.Join(dir, "backup")
	for end := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) { // nodes still fetch from one another
		code, _, errs := command("backup", backup, "--admin", s.admin)
		if code == terminal.ExitOK {
			break
		}
		if time.Now().After(end) || !strings.Contains(errs, "still being fetched") {
			t.Fatalf("backup: code %d, %s", code, errs)
		}
	}
	again := newSite(t, filepath.Join(dir, "restored"))
	if code, out, errs := command("restore", backup, "--replace", "--data-dir", again.dir); code != terminal.ExitOK || !strings.Contains(out, "publishes on 6 channels") {
		t.Fatalf("restore: code %d, %s%s", code, out, errs)
	}
	text := fmt.Sprintf(`node: {data_dir: %q, listen: %q, admin_listen: %q, cluster_listen: %q, gossip_listen: %q}
apps: [{id: demo, keys: [{key: "demo.root:geheim"}], namespaces: [{id: chat, persist: 72h, mutable_messages: true}]}]
`, again.dir, again.client, again.admin, again.cluster, again.gossip)
	if err := os.WriteFile(again.file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	p := again.serve(t).ready(again)
	defer p.kill()
	var list []struct{ ID string }
	again.get(t, "/channels/chat:0/messages?limit=1000&direction=forwards", &list)
	var got []string
	for _, m := range list {
		got = append(got, m.ID)
	}
	if strings.Join(got, " ") != strings.Join(said, " ") {
		t.Errorf("restored are\n%v, want\n%v", got, said)
	}
	if log := p.err.String(); strings.Contains(log, "stored messages discarded") || strings.Contains(log, "no in-sync replica") {
		t.Errorf("the log says that messages are lost:\n%s", log)
	}
}

// TestMessagesOutliveAllNodes kills all nodes at once while clients publish, twice; before the second time one node loses its disk. What was
// acknowledged is there afterwards, once, and in the order in which it was published.
func TestMessagesOutliveAllNodes(t *testing.T) {
	t.Parallel()
	sites := lasting(t)
	const channels = 6
	said := make([][]string, channels) // acknowledged, in order
	next := make([]int, channels)
	for round := range 3 {
		nodes := make([]*process, len(sites))
		for i, s := range sites {
			nodes[i] = s.serve(t)
		}
		for i, s := range sites {
			nodes[i].ready(s)
		}
		for c := range channels {
			// What was not answered is retried, as SDKs do.
			for name, id := fmt.Sprint("chat:", c), fmt.Sprint("m", next[c]); !sites[c%3].publish(name, id); {
				time.Sleep(50 * time.Millisecond)
			}
			said[c] = append(said[c], fmt.Sprint("m", next[c]))
			next[c]++
			var list []struct{ ID string }
			sites[(c+1)%3].get(t, fmt.Sprintf("/channels/chat:%d/messages?limit=1000&direction=forwards", c), &list)
			var got []string
			for _, m := range list {
				got = append(got, m.ID)
			}
			if strings.Join(got, " ") != strings.Join(said[c], " ") {
				t.Errorf("round %d, chat:%d has\n%v, want\n%v", round, c, got, said[c])
			}
		}
		if round == 2 {
			sites[0].restores(t, said[0])
			sites[0].deletes(t, len(said[0]), len(said[1]))
			break
		}
		if round == 1 { // one node is replaced by one with an empty disk, which fetches what the others have
			for _, s := range sites { // until then it may be the only one that the log names as having some of it
				until(t, "in-sync replicas", s.copied)
			}
			nodes[0].kill()
			if err := os.RemoveAll(sites[0].dir); err != nil {
				t.Fatal(err)
			}
			nodes[0] = sites[0].serve(t).ready(sites[0])
		}
		var publishers, told sync.WaitGroup
		killed := make(chan struct{})
		for c := range channels {
			told.Add(10)
			publishers.Go(func() {
				for n := 0; ; {
					if sites[c%3].publish(fmt.Sprint("chat:", c), fmt.Sprint("m", next[c])) {
						said[c] = append(said[c], fmt.Sprint("m", next[c]))
						next[c]++
						if n++; n <= 10 {
							told.Done()
						}
						continue
					}
					select {
					case <-killed:
						return
					case <-time.After(50 * time.Millisecond):
					}
				}
			})
		}
		told.Wait()
		for _, p := range nodes {
			p.cmd.Process.Kill()
		}
		close(killed)
		publishers.Wait()
		for _, p := range nodes {
			<-p.done
		}
	}
}
