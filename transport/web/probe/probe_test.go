package probe

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"

	"innkeeper/transport/errcode"
)

// serve returns a function that sends a probe. A key is APP:secret.
func serve(t *testing.T) (*Handler, func(key, query, body string) *http.Response) {
	h := New(Config{
		Node: "n1", Client: func(*http.Request) Client { return Client{} }, Unavailable: func() string { return "" },
		Describe: func() Node { return Node{Cluster: "cluster-id"} },
		Fail: func(w http.ResponseWriter, _ *http.Request, err *errcode.Error) {
			http.Error(w, err.Message, err.StatusCode)
		},
		Authenticate: func(_ *http.Request, key string) (App, *errcode.Error) {
			if app, ok := strings.CutSuffix(key, ":secret"); ok {
				return App{ID: app}, nil
			}
			return App{}, errcode.New(errcode.Unauthorized)
		},
	})
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	t.Cleanup(h.Close)
	return h, func(key, query, body string) *http.Response {
		r, _ := http.NewRequest(http.MethodPost, server.URL+"/?"+Parameter+"="+query, strings.NewReader(body))
		if key != "" {
			r.Header.Set("Authorization", Authorization(key))
		}
		res, err := server.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { res.Body.Close() })
		return res
	}
}

func TestRefusals(t *testing.T) {
	_, send := serve(t)
	for _, c := range []struct {
		key, kind, body string
		want            int
	}{
		{"", KindEcho, "", 401}, {"a:wrong", KindEcho, "", 401}, {"a:wrong", KindWatch, "", 401}, {"a:secret", "future", "", 400},
		{"a:secret", KindEcho, strings.Repeat("x", maxBodyBytes), 200}, {"a:secret", KindEcho, strings.Repeat("x", maxBodyBytes+1), 400},
	} {
		if res := send(c.key, c.kind, c.body); res.StatusCode != c.want || res.Header.Get(Header) == "" {
			t.Errorf("%q, %s, %d bytes: status %d, want %d with the header", c.key, c.kind, len(c.body), res.StatusCode, c.want)
		}
	}
}

func TestOnlyKeyHoldersLearnAboutTheNode(t *testing.T) {
	_, send := serve(t)
	for key, want := range map[string]bool{"": false, "a:wrong": false, "a:secret": true} {
		response, _ := httputil.DumpResponse(send(key, KindEcho, ""), true)
		if strings.Contains(string(response), "cluster-id") != want {
			t.Errorf("key %q: %s", key, response)
		}
	}
}

func TestOpenProbesAreBounded(t *testing.T) {
	_, send := serve(t)
	for app := range maxOfNode/maxOfApp + 1 {
		for n := range maxOfApp + 1 {
			hasRoom := n < maxOfApp && app*maxOfApp < maxOfNode
			if res := send(fmt.Sprint(app, ":secret"), KindWatch, ""); (res.StatusCode == http.StatusOK) != hasRoom {
				t.Fatalf("probe %d of app %d: status %d", n, app, res.StatusCode)
			}
		}
	}
}

func TestDepartureIsReportedOnlyToItsRun(t *testing.T) {
	h, send := serve(t)
	witness := bufio.NewScanner(send("a:secret", "watch&run=1", "").Body)
	otherRun, otherApp := send("a:secret", "watch&run=2", ""), send("b:secret", "watch&run=1", "")
	send("a:secret", "watch&run=1", "").Body.Close()
	for !strings.Contains(witness.Text(), "departed") {
		if !witness.Scan() {
			t.Fatal("the stream ended without the departure")
		}
	}
	h.Close()
	for _, res := range []*http.Response{otherRun, otherApp} {
		if all, _ := io.ReadAll(res.Body); strings.Count(string(all), "data:") != 1 {
			t.Errorf("a stream of another run received %s", all)
		}
	}
}
