package main

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
	processes "innkeeper/cmd/internal/testkit/process"
)

// serveUnder runs a node with a limit on its open files.
func (s site) serveUnder(t *testing.T, files int) *process {
	t.Helper()
	return launch(t, itself(t, fmt.Sprint("ulimit -n ", files), "serve", openAdmin, "--config", s.file))
}

// TestMoreClientsThanDescriptors: clients get the descriptors that the node does not need itself. The others are told to go
// elsewhere, and are let in when there is room.
func TestMoreClientsThanDescriptors(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	p := s.serveUnder(t, 120).ready(s)
	held := s.attach(t, "chat:there") // held by one that was there before
	var silent []net.Conn
	for range 150 {
		c, err := net.Dial("tcp", s.client)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		silent = append(silent, c)
	}
	// The last one comes when all others have been accepted or refused.
	answer, _ := io.ReadAll(silent[len(silent)-1])
	if !bytes.HasPrefix(answer, []byte("HTTP/1.1 503 ")) || !bytes.Contains(answer, []byte(`"code":50004`)) {
		t.Errorf("the last of too many clients is told %q", answer)
	}
	admin := &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	until(t, "metric of the shortage", func() bool {
		res, err := admin.Get("http://" + s.admin + "/metrics")
		if err != nil {
			t.Fatalf("the admin listener has no descriptors: %v", err)
		}
		text, _ := io.ReadAll(res.Body)
		res.Body.Close()
		return bytes.Contains(text, []byte(`innkeeper_short{resource="descriptors"} 1`))
	})
	p.says("rejecting clients: the node is running out of file descriptors")
	if answer := say(t, held, `{"action":0}`); !strings.Contains(answer, `"action":0`) {
		t.Errorf("a client that was there gets %q", answer)
	}
	for _, c := range silent {
		c.Close()
	}
	until(t, "room after the others have left", func() bool {
		res, err := admin.Get("http://" + s.client + "/time")
		if err != nil {
			return false
		}
		res.Body.Close()
		return res.StatusCode == http.StatusOK
	})
}

// TestTooFewDescriptors: a limit that is too small for a node is an error with a remedy.
func TestTooFewDescriptors(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serveUnder(t, 40).refused(terminal.ExitRefused, "limit of open files is 40", "LimitNOFILE")
}

// TestMemoryRunsShort publishes three times as much as the node has memory for. It refuses what it cannot keep, stays below its
// limit, and goes on serving old and new clients; when messages have expired it takes new ones.
func TestMemoryRunsShort(t *testing.T) {
	if processes.Raced {
		t.Skip("with the race detector a node collects garbage without an end below this limit; scripts/test runs this without it")
	}
	t.Parallel()
	const limit, slack = 48 << 20, 16 << 20 // Go's limit is soft, and does not cover the program's static data
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.environ = []string{fmt.Sprint("GOMEMLIMIT=", limit)}
	p := s.serve(t, "--channels.retention", "6s").ready(s)
	there := s.attach(t, "chat:there")

	body := []byte(`{"data":"` + strings.Repeat("x", 60_000) + `"}`)
	web := &http.Client{Timeout: patience, Transport: &http.Transport{MaxIdleConnsPerHost: 4}}
	publish := func(i int) (status int, answer string) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, fmt.Sprintf("http://%s/channels/chat:%d/messages", s.client, i%200), bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		req.SetBasicAuth("demo.root", "geheim")
		req.Header.Set("Content-Type", "application/json")
		res, err := web.Do(req)
		if err != nil {
			return 0, err.Error()
		}
		defer res.Body.Close()
		text, _ := io.ReadAll(res.Body)
		return res.StatusCode, string(text)
	}
	var taken, refused atomic.Int64
	var flood sync.WaitGroup
	for worker := range 4 {
		flood.Go(func() {
			for i := worker; i < 3*limit/len(body); i += 4 {
				pong(there)
				switch status, answer := publish(i); {
				case status == http.StatusCreated:
					taken.Add(1)
				case status == http.StatusServiceUnavailable && strings.Contains(answer, "50004"):
					refused.Add(1)
				default:
					t.Errorf("status %d: %s", status, answer)
					return
				}
			}
		})
	}
	flood.Wait()
	if taken.Load() < 100 || refused.Load() < 100 {
		t.Errorf("%d messages taken, %d refused", taken.Load(), refused.Load())
	}
	peak := p.peak(t)
	t.Logf("%d messages taken, %d refused, %d MB resident at most", taken.Load(), refused.Load(), peak>>20)
	if peak > limit+slack {
		t.Errorf("the node took %d MB, its limit is %d MB", peak>>20, limit>>20)
	}

	next := 0
	until(t, "the app's share used up", func() bool {
		next++
		pong(there)
		_, answer := publish(next) // others expire meanwhile
		return strings.Contains(answer, "share of the cluster's memory")
	})
	if answer := say(t, there, `{"action":0}`); !strings.Contains(answer, `"action":0`) {
		t.Errorf("a client that was there gets %q", answer)
	}
	until(t, "a new client admitted", func() bool {
		next++
		publish(next)
		res, err := http.Get("http://" + s.client + "/sse?key=demo.root:geheim&channels=x")
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		return res.StatusCode == http.StatusOK
	})
	until(t, "messages taken again", func() bool { status, _ := publish(0); return status == http.StatusCreated })
}

// say sends a short frame and returns the answer, with the pings before it.
func say(t *testing.T, conn net.Conn, text string) string {
	t.Helper()
	conn.SetDeadline(time.Now().Add(patience))
	conn.Write(append([]byte{0x81, 0x80 | byte(len(text)), 0, 0, 0, 0}, text...))
	var answer []byte
	for b := make([]byte, 4096); !bytes.Contains(answer, []byte(`"action":`)); {
		n, err := conn.Read(b)
		if err != nil {
			t.Fatalf("after %s: %v", text, err)
		}
		answer = append(answer, b[:n]...)
	}
	return string(answer)
}

// pong sends an unsolicited pong. Without one, the node closes a connection that ignores pings after 14 to 28 seconds.
func pong(conn net.Conn) {
	conn.SetWriteDeadline(time.Now().Add(patience))
	conn.Write([]byte{0x8a, 0x80, 0, 0, 0, 0})
}

// peak is the most memory that the process has had resident, without the pages of the program file. How many of those are resident
// depends on the size of the program and on the page cache.
func (p *process) peak(t *testing.T) int {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		t.Skip(err)
	}
	field := func(name string) int {
		m := regexp.MustCompile(name + `:\s+(\d+) kB`).FindSubmatch(text)
		if m == nil {
			t.Fatal("no", name)
		}
		kb, _ := strconv.Atoi(string(m[1]))
		return kb << 10
	}
	return field("VmHWM") - field("RssFile")
}
