package wholenode

import (
	"bytes"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

var seqField = regexp.MustCompile(`seq":(\d+)`)

func TestAPusherWebhookGetsMemberAndStateEventsInOneOrder(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a, backend := c.App().CreateWithAllDialects(), &plainBackend{}
		var seqs []int // guarded by backend.mu
		c.Backend.HandleFunc("/pusher", func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if bytes.Contains(body, []byte("member_")) { // these would be overtaken
				time.Sleep(20 * time.Second)
			}
			backend.mu.Lock()
			for _, match := range seqField.FindAllSubmatch(body, -1) {
				seq, _ := strconv.Atoi(string(match[1]))
				seqs = append(seqs, seq)
			}
			backend.mu.Unlock()
			r.Body = io.NopCloser(bytes.NewReader(body))
			backend.ServeHTTP(w, r)
		})
		a.Change("PATCH", "/dialects/pusher", `{"webhooks":[{"url":"http://`+nodetest.BackendAddr+`/pusher"}]}`)
		time.Sleep(nodetest.Spread)
		visitor := a.MustOpen("pusher/websocket", nodetest.Ann, "presence:room")
		time.Sleep(time.Second)
		visitor.Close()
		time.Sleep(2 * time.Minute)
		if got := backend.order(); got != "member_added occupied member_removed vacated" || !slices.IsSorted(seqs) || len(seqs) != 4 {
			t.Errorf("the backend has applied %q, with the seqs %v", got, seqs)
		}
	})
}
