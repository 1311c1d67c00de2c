package admin

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"net/http"
	"sync"
	"time"
)

// storedBytesTimeout is how long StoredBytes waits for another node.
const storedBytesTimeout = 2 * time.Second

// StoredBytes adds up each app's stored messages on this node and the given other nodes. complete is false if a node did not answer.
func (rl *Relay) StoredBytes(ctx context.Context, others []string) (byApp map[string]int64, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, storedBytesTimeout)
	defer cancel()
	byApp, complete = map[string]int64{}, true
	request := []byte("GET /messages")
	var mu sync.Mutex
	add := func(answer []byte, err error) {
		var page StoredPage
		ok := err == nil && len(answer) >= 2 && binary.BigEndian.Uint16(answer) == http.StatusOK && json.Unmarshal(answer[2:], &page) == nil
		mu.Lock()
		defer mu.Unlock()
		complete = complete && ok
		for _, sum := range page.Messages {
			byApp[sum.App] += sum.Bytes
		}
	}
	var asking sync.WaitGroup
	for _, node := range others {
		asking.Go(func() { add(rl.Ask(ctx, node, request)) })
	}
	add(rl.Answer(ctx, request))
	asking.Wait()
	return byApp, complete
}
