package checker

import (
	"context"
	"fmt"

	"innkeeper/cmd/internal/client"
)

// FetchEvents reads every state event after the given sequence number from the node at addr.
func FetchEvents(ctx context.Context, e client.Endpoint, addr string, after uint64) (all []Event, err error) {
	for {
		var page struct {
			Last   uint64
			Events []Event
		}
		if _, err := e.Call(ctx, "GET", addr, fmt.Sprintf("/events?after=%d&limit=1000", after), &page); err != nil {
			return nil, err
		}
		if all = append(all, page.Events...); len(page.Events) == 0 {
			return all, nil
		}
		if after = page.Events[len(page.Events)-1].Seq; after >= page.Last {
			return all, nil
		}
	}
}
