//go:build integration

package examples

import (
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// against starts a program in Node whose broker is the test.
func against(t *testing.T, dir, file string, broker http.HandlerFunc) *example {
	t.Helper()
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip(err)
	}
	server := httptest.NewServer(broker)
	t.Cleanup(server.Close)
	e := &example{t: t, receiver: free(t)}
	_, port, _ := net.SplitHostPort(e.receiver)
	cmd := exec.Command("node", file)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "BROKER_URL="+server.URL, "BROKER_KEY=demo.root:secret", "PORT="+port, "WEBHOOK_SECRET=whsec_"+base64.StdEncoding.EncodeToString([]byte("secret")))
	e.start(cmd)
	e.until("ready")
	return e
}

// TestWorkerWithASlowList has the worker wait for a list of occupied channels while a later event comes: the list does not undo that event.
func TestWorkerWithASlowList(t *testing.T) {
	t.Parallel()
	var lists atomic.Int32
	asked, answer := make(chan bool), make(chan bool)
	e := against(t, "webhook", "worker.mjs", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/occupied" {
			return // a message of the worker
		}
		switch lists.Add(1) {
		case 1:
			io.WriteString(w, `{"as_of":50,"channels":[]}`)
			return
		case 2:
			close(asked)
			select {
			case <-answer:
			case <-r.Context().Done():
				return
			}
		}
		io.WriteString(w, `{"as_of":51,"channels":[{"channel":"clock:a","seq":51}]}`)
	})
	var sending sync.WaitGroup
	sending.Go(func() { e.send(`{"id":"my-51","seq":51,"type":"occupied","channel":"clock:a"}`) })
	select {
	case <-asked:
	case <-time.After(patience):
		t.Fatal("the worker does not ask what is occupied")
	}
	sending.Go(func() { e.send(`{"id":"my-52","seq":52,"type":"vacated","channel":"clock:a"}`) })
	for range 20 { // the worker reads the event meanwhile
		forged, err := http.Post("http://"+e.receiver, "application/json", strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		forged.Body.Close()
	}
	close(answer)
	sending.Wait()
	e.send(`{"id":"my-53","seq":53,"type":"occupied","channel":"clock:b"}`)
	e.until("started clock:b")
	last := ""
	for _, line := range e.seen {
		if strings.HasSuffix(line, " clock:a") {
			last = line
		}
	}
	if last != "stopped clock:a" {
		t.Errorf("of the channel that is vacated the worker said %q last", last)
	}
}
