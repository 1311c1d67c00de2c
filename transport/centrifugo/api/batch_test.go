package api

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/centrifugo/pbstruct"
	"innkeeper/transport/centrifugo/publication"
)

// fullHistory answers every history request with one publication of a megabyte.
type fullHistory struct {
	*cluster
	reads atomic.Int64
}

func (h *fullHistory) History(context.Context, string, string, frame.History) (frame.HistoryResult, error) {
	h.reads.Add(1)
	message := publication.Message(bytes.Repeat([]byte("1"), 1<<20), nil, nil, false)
	return frame.HistoryResult{Epoch: "e", Deliveries: []*frame.Delivery{{Offset: 1, Messages: []frame.Message{message}}}}, nil
}

func TestTheRepliesOfABatchAreBounded(t *testing.T) {
	const commands, params = 100, `{"channel":"chat:a","limit":100}`
	list := strings.Repeat(`{"history":`+params+`},`, commands-1) + `{"history":` + params + `}`
	for name, run := range map[string]func(*App) string{
		"HTTP":     func(a *App) string { return post(a, "/api/batch", `{"commands":[`+list+`]}`) },
		"parallel": func(a *App) string { return post(a, "/api/batch", `{"parallel":true,"commands":[`+list+`]}`) },
		"legacy": func(a *App) string {
			return post(a, "/api", strings.Repeat(`{"method":"history","params":`+params+"}\n", commands))
		},
		"gRPC": func(a *App) string {
			request := strings.Repeat(field(1, field(11, field(1, "chat:a")+"\x10\x64")), commands)
			result, err := serveGRPCBatch(t.Context(), scope{App: a}, fromProtobuf(request))
			if err != nil {
				t.Fatal(err)
			}
			return string(pbstruct.Marshal(result))
		},
	} {
		a, cluster := newApp(withKey)
		history := &fullHistory{cluster: cluster}
		a.Channels = history
		refused, reads := strings.Count(run(a), errRepliesTooLarge.Message), int(history.reads.Load())
		if reads < 16 || reads > 16+heavyConcurrency || reads+refused != commands {
			t.Errorf("%s: %d commands were executed and %d refused", name, reads, refused)
		}
	}
}

func TestDecodingStopsAtTheLimit(t *testing.T) {
	const size = 2 << 20
	fill := func(item string) string { return strings.Repeat(item+",", size/(len(item)+1)) + item }
	var keys strings.Builder
	for i := 0; keys.Len() < size; i++ {
		fmt.Fprintf(&keys, `"%x":"",`, i)
	}
	for _, c := range []struct{ path, body, want string }{
		{"/api/batch", `{"commands":[` + fill("{}") + `]}`, "more than 100000 commands"},
		{"/api/batch", `{"commands":[{` + keys.String() + `"info":{}}]}`, "more than 100 keys"},
		{"/api/broadcast", `{"data":1,"channels":[` + fill(`""`) + `]}`, "limit exceeded"},
		{"/api/disconnect", `{"whitelist":[` + fill(`""`) + `]}`, "limit exceeded"},
		{"/api/publish", `{"tags":{` + keys.String() + `"":""}}`, "limit exceeded"},
		{"/api", `{"method":[` + fill("{}") + `]}`, "not found"},
	} {
		a, _ := newApp(withKey)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := post(a, c.path, c.body)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; !strings.Contains(got, c.want) || allocated > 12*size {
			t.Errorf("%s %.40s: got %.100s after allocating %d bytes, want %s", c.path, c.body, got, allocated, c.want)
		}
	}
}
