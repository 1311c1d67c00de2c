package gateway

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode/utf8"
)

// What a client puts into a request is told of in part only: it needs no secret for that.
func TestEventsOfRequestsHaveBounds(t *testing.T) {
	r := httptest.NewRequest("GET", "/"+strings.Repeat("p", 9000)+"?"+strings.Repeat("q", 9000)+"="+strings.Repeat("é", 9000), nil)
	r.Host = strings.Repeat("h", 9000)
	r.Header.Set("X-Request-Id", strings.Repeat("i", 9000))
	for i := range 1000 {
		r.Header.Set(fmt.Sprint("X-H", i), strings.Repeat("<", 800))
	}
	e := NewClientEvent(r, "n1")
	b, err := json.Marshal(e)
	if err != nil || len(b) > 160_000 || !utf8.Valid(b) || strings.Contains(string(b), "\ufffd") {
		t.Errorf("%d bytes, %v", len(b), err)
	}
	if len(e.Headers) != maxEventFields || len(e.Query) != 1 || !strings.HasSuffix(e.Host, "…") {
		t.Errorf("%d headers, %d params, host %.20q", len(e.Headers), len(e.Query), e.Host)
	}
}

func TestEventsOmitSecrets(t *testing.T) {
	r := httptest.NewRequest("GET", "/sse?key=secret&accessToken=secret&resume=secret&lastEvent=secret&channels=a", nil)
	r.Header.Set("Authorization", "secret")
	r.Header.Set("Last-Event-ID", "secret")
	if b, _ := json.Marshal(NewClientEvent(r, "n1")); strings.Contains(string(b), "secret") || !strings.Contains(string(b), `"channels":"a"`) {
		t.Errorf("got %s", b)
	}
}
