package usage

import (
	"context"
	"encoding/json"
	"sync"
	"time"
)

// storedTimeout is how long a report waits for another node.
const storedTimeout = 2 * time.Second

// StoredBytes adds up the stored messages of all nodes.
type StoredBytes struct {
	Local  func() map[string]int64 // this node's bytes, by app
	Others func() []string         // node ids
	// Ask calls Answer on another node.
	Ask func(ctx context.Context, node string) ([]byte, error)
}

// Answer reports this node's bytes to another node.
func (s StoredBytes) Answer() ([]byte, error) { return json.Marshal(s.Local()) }

// Sum returns the bytes of each app. complete is false if a node did not answer.
func (s StoredBytes) Sum(ctx context.Context) (byApp map[string]int64, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, storedTimeout)
	defer cancel()
	byApp, complete = s.Local(), true
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, node := range s.Others() {
		asking.Go(func() {
			var theirs map[string]int64
			answer, err := s.Ask(ctx, node)
			if err == nil {
				err = json.Unmarshal(answer, &theirs)
			}
			mu.Lock()
			defer mu.Unlock()
			complete = complete && err == nil
			for app, n := range theirs {
				byApp[app] += n
			}
		})
	}
	asking.Wait()
	return byApp, complete
}
