package checker

import (
	"context"
	"fmt"

	"innkeeper/cmd/internal/client"
)

// FetchEvents reads every state event after the given sequence number from the node at addr.
func FetchEvents(ctx context.Context, e client.Endpoint, addr string, after uint64) ([]Event, error) {
	return fetch(ctx, e, addr, after, "")
}

// FetchWithMembers is FetchEvents that includes member events, converted by AsState. Releases below feature level 3 reject the request.
func FetchWithMembers(ctx context.Context, e client.Endpoint, addr string, after uint64) ([]Event, error) {
	all, err := fetch(ctx, e, addr, after, "&types=occupied,vacated,member_added,member_removed")
	for i := range all {
		all[i] = all[i].AsState()
	}
	return all, err
}

func fetch(ctx context.Context, e client.Endpoint, addr string, after uint64, query string) (all []Event, err error) {
	for {
		var page struct {
			Last   uint64
			Events []Event
		}
		if _, err := e.Call(ctx, "GET", addr, fmt.Sprintf("/events?after=%d&limit=1000%s", after, query), &page); err != nil {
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
