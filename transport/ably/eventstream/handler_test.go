package eventstream

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
)

// owner confirms every registration.
type owner struct {
	g        *gateway.Gateway
	detached chan struct{}
}

func (o *owner) ToOwner(part uint32, r gateway.Route, m frame.ToOwner) bool {
	if m, ok := m.(*frame.Register); ok && m.Confirm {
		o.g.FromOwner(r.Node, part, r.Epoch, &frame.Registered{App: m.App, Name: m.Name, Version: m.Version})
	} else if ok {
		o.detached <- struct{}{}
	}
	return true
}

const streamPath = "/sse?key=demo.root:secret&channels=a&enveloped=false"

func serve(t *testing.T, http2 bool) (*httptest.Server, *owner) {
	o := &owner{detached: make(chan struct{}, 2)}
	keys := auth.NewKeys([]auth.Key{{App: "demo", ID: "root", Secret: "secret", Capability: auth.AllowAll()}})
	o.g = gateway.New(gateway.Config{Owners: o, Auth: keys, Partitions: 1})
	o.g.Routed(0, gateway.Route{Node: "n1", Epoch: 1})
	srv := httptest.NewUnstartedServer(New(Config{Gateway: o.g}))
	srv.Config.ConnContext = gateway.WithSocket
	if srv.EnableHTTP2 = http2; http2 {
		srv.StartTLS()
	} else {
		srv.Start()
	}
	t.Cleanup(srv.Close)
	t.Cleanup(o.g.Close)
	return srv, o
}

func TestOverHTTP(t *testing.T) {
	for version, http2 := range map[string]bool{"HTTP/1.1": false, "HTTP/2.0": true} {
		t.Run(version, func(t *testing.T) {
			srv, o := serve(t, http2)
			res, err := srv.Client().Get(srv.URL + streamPath)
			if err != nil {
				t.Fatal(err)
			}
			if res.Proto != version || res.StatusCode != http.StatusOK {
				t.Errorf("%s %s", res.Proto, res.Status)
			}
			o.g.FromOwner("n1", 0, 1, &frame.Delivery{
				App: "demo", Name: "a", Serial: "01700000000000-001@s", Messages: []frame.Message{{Kind: frame.StringData, Data: []byte("hello")}},
			})
			received := false
			for lines := bufio.NewScanner(res.Body); !received && lines.Scan(); {
				received = lines.Text() == "data: hello"
			}
			if !received {
				t.Error("the stream ended without the message")
			}
			res.Body.Close()
			<-o.detached
		})
	}
}

// The socket of a stream that has ended serves further requests.
func TestConnectionsAreUsedAgain(t *testing.T) {
	srv, o := serve(t, false)
	reused := false
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { reused = c.Reused }})
	for range 2 {
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, srv.URL+streamPath, nil)
		res, err := srv.Client().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		o.g.EndConnection(o.g.Connections(1)[0].ID, true)
		if all, err := io.ReadAll(res.Body); err != nil || !strings.Contains(string(all), `"code":80003`) {
			t.Errorf("got %q, %v; want an orderly end with the error", all, err)
		}
		res.Body.Close()
		<-o.detached
	}
	if !reused {
		t.Error("the second request has a connection of its own")
	}
}

// countingOwner counts registrations, and confirms none.
type countingOwner struct{ registrations atomic.Int32 }

func (o *countingOwner) ToOwner(_ uint32, _ gateway.Route, m frame.ToOwner) bool {
	if _, ok := m.(*frame.Register); ok {
		o.registrations.Add(1)
	}
	return true
}

func TestRefusedStreamAttachesNothing(t *testing.T) {
	capability, err := auth.ParseCapabilityJSON(`{"ok:*":["subscribe"]}`)
	if err != nil {
		t.Fatal(err)
	}
	for channels, code := range map[string]int{
		"ok:a,ok:b,ok:c":                  errcode.TooManyChannels,
		"ok:a,other":                      errcode.NoCapability,
		"ok:a,[%3Foccupancy=metrics]ok:b": errcode.NoCapability,
		"ok:a,[meta]unknown":              errcode.BadChannelName,
	} {
		synctest.Test(t, func(t *testing.T) {
			o := new(countingOwner)
			keys := auth.NewKeys([]auth.Key{{App: "demo", ID: "root", Secret: "secret", Capability: capability}})
			g := gateway.New(gateway.Config{Owners: o, Auth: keys, Partitions: 1, MaxChannels: 2})
			defer g.Close()
			g.Routed(0, gateway.Route{Node: "n1", Epoch: 1})
			w := httptest.NewRecorder()
			New(Config{Gateway: g, Refuse: func(w http.ResponseWriter, _ *http.Request, err *errcode.Error) {
				fmt.Fprint(w, err.Code)
			}}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/sse?key=demo.root:secret&channels="+channels, nil))
			synctest.Wait()
			if n := o.registrations.Load(); n != 0 || w.Body.String() != fmt.Sprint(code) {
				t.Errorf("%s: got %q and %d registrations, want code %d and none", channels, w.Body, n, code)
			}
		})
	}
}
