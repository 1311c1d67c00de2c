//go:build integration

package examples

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// TestWorkerOfANewCluster sends the workers events of a cluster, and then of another one that numbers its events from 1.
func TestWorkerOfANewCluster(t *testing.T) {
	for _, program := range [][]string{{"node", "worker.mjs"}, {"python3", "worker.py"}, {"go", "build"}} {
		t.Run(program[0], func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath(program[0]); err != nil {
				t.Skip(err)
			}
			if program[0] == "go" {
				program = []string{filepath.Join(t.TempDir(), "worker")}
				if out, err := exec.Command("go", "build", "-o", program[0], "./webhook").CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
			}
			var occupied atomic.Value
			occupied.Store(`{"as_of":50,"channels":[]}`)
			broker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/occupied" {
					io.WriteString(w, occupied.Load().(string))
				}
			}))
			t.Cleanup(broker.Close)
			e := &example{t: t, receiver: free(t)}
			_, port, _ := net.SplitHostPort(e.receiver)
			cmd := exec.Command(program[0], program[1:]...)
			cmd.Dir = "webhook"
			cmd.Env = append(os.Environ(), "BROKER_URL="+broker.URL, "BROKER_KEY=demo.root:secret", "PORT="+port, "WEBHOOK_SECRET=whsec_"+base64.StdEncoding.EncodeToString([]byte("secret")))
			e.start(cmd)
			e.until("ready")

			e.send(`{"id":"my-old-51","seq":51,"type":"occupied","channel":"clock:a"}`)
			e.until("started clock:a")
			occupied.Store(`{"as_of":1,"channels":[{"channel":"clock:b","seq":1}]}`)
			e.send(`{"id":"my-new-2","seq":2,"type":"occupied","channel":"clock:c"}`)
			e.until("stopped clock:a")
			e.until("started clock:b")
			e.until("started clock:c")
		})
	}
}

// send sends a signed event to the receiver.
func (e *example) send(event string) {
	e.t.Helper()
	body, now := `{"events":[`+event+`]}`, fmt.Sprint(time.Now().Unix())
	mac := hmac.New(sha256.New, []byte("secret"))
	fmt.Fprintf(mac, "id.%s.%s", now, body)
	r, err := http.NewRequest("POST", "http://"+e.receiver, strings.NewReader(body))
	if err != nil {
		e.t.Fatal(err)
	}
	r.Header.Set("Webhook-Id", "id")
	r.Header.Set("Webhook-Timestamp", now)
	r.Header.Set("Webhook-Signature", "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	answer, err := (&http.Client{Timeout: patience}).Do(r)
	if err != nil {
		e.t.Fatal(err)
	}
	answer.Body.Close()
	if answer.StatusCode != http.StatusNoContent {
		e.t.Fatalf("the receiver answers %s", answer.Status)
	}
}
