package admin

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"net/http"
	"net/url"
	"sync"
	"time"
)

// storedBytesTimeout is how long StoredBytes waits for another node.
const storedBytesTimeout = 2 * time.Second

// singleApps is the number of apps up to which StoredBytes asks for each of them, instead of all apps together.
const singleApps = 32

// UndeliveredNamespace is the StoredSum.Namespace of messages that are stored only for rules.
const UndeliveredNamespace = ":undelivered"

// StoredBytes adds up the stored messages of at least some apps, on this node and the given other nodes. complete is false if a node did not answer.
func (rl *Relay) StoredBytes(ctx context.Context, others, apps []string) (byApp map[string]int64, complete bool) {
	byApp = map[string]int64{}
	return byApp, rl.EachStoredSum(ctx, others, apps, func(sum StoredSum) {
		if sum.Namespace != UndeliveredNamespace { // the app has not asked for that storage
			byApp[sum.App] += sum.Bytes - sum.AppendOverhead
		}
	})
}

// EachStoredSum passes the sums that StoredBytes adds up to visit, one at a time. The app "" stands for all apps.
func (rl *Relay) EachStoredSum(ctx context.Context, others, apps []string, visit func(StoredSum)) (complete bool) {
	ctx, cancel := context.WithTimeout(ctx, storedBytesTimeout)
	defer cancel()
	complete = true
	if len(apps) > singleApps {
		apps = []string{""}
	}
	var mu sync.Mutex
	add := func(answer []byte, err error) {
		var page StoredPage
		ok := err == nil && len(answer) >= 2 && binary.BigEndian.Uint16(answer) == http.StatusOK && json.Unmarshal(answer[2:], &page) == nil
		mu.Lock()
		defer mu.Unlock()
		complete = complete && ok
		for _, sum := range page.Messages {
			visit(sum)
		}
	}
	var asking sync.WaitGroup
	for _, app := range apps {
		request := []byte("GET /messages?app=" + url.QueryEscape(app))
		for _, node := range others {
			asking.Go(func() {
				answer, err := rl.Ask(ctx, node, request)
				add(answer, err)
			})
		}
		answer, err := rl.Answer(ctx, request)
		add(answer, err)
	}
	asking.Wait()
	return complete
}
