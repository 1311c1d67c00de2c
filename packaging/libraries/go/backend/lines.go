package backend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"
)

// maxLineSilence ends a response of JSON lines. Nodes send a heartbeat every second.
const maxLineSilence = 3 * time.Second

// link is what the stream and the writer of a worker share. It is safe for concurrent use.
type link struct {
	client *client
	report func(error)

	mu   sync.Mutex
	urls []string
	node int
}

// url returns the node for the next request.
func (l *link) url() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.urls[l.node]
}

// rotation returns all nodes, starting with the one for the next request.
func (l *link) rotation() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Concat(l.urls[l.node:], l.urls[:l.node])
}

// avoid moves on to the next node, unless that has already happened.
func (l *link) avoid(url string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.urls[l.node] == url {
		l.node = (l.node + 1) % len(l.urls)
	}
}

// learn replaces the addresses with a list that starts with them.
func (l *link) learn(urls []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.urls = slices.Clone(urls)
}

// readLines makes a request, and calls handle for each line of the response. Without a body, the method is GET.
func readLines[Line any](ctx context.Context, c *client, address string, body []byte, handle func(Line)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(maxLineSilence, func() { cancel(fmt.Errorf("the node was silent for %v", maxLineSilence)) })
	defer silence.Stop()
	method := http.MethodPost
	if body == nil {
		method = http.MethodGet
	}
	response, err := c.open(ctx, method, address, http.Header{"Content-Type": {"application/json"}}, body)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	for lines := json.NewDecoder(response.Body); ; {
		silence.Reset(maxLineSilence)
		var line Line
		if err := lines.Decode(&line); err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("reading the response of a node: %w", err)
		}
		handle(line)
	}
}

// isRefusal reports whether a node has refused a request, and would do so again.
func isRefusal(err error) bool {
	refusal, ok := errors.AsType[*Error](err)
	return ok && refusal.permanent()
}

// bell wakes one goroutine, which must then check its condition. Its capacity is 1.
type bell chan struct{}

func (b bell) ring() {
	select {
	case b <- struct{}{}:
	default:
	}
}
