package api

import (
	"net/http/httptest"
	"strings"
	"testing"

	"innkeeper/transport/errcode"
)

func TestOverloadAsksForAPause(t *testing.T) {
	for path, body := range map[string]string{
		"/api/publish":   `{"channel":"a","data":1}`,
		"/api/broadcast": `{"channels":["a","b"],"data":1}`,
		"/api/batch":     `{"commands":[{"publish":{"channel":"a","data":1}}]}`,
	} {
		a, cluster := newApp(`"insecure": true`)
		cluster.err = errcode.Overloaded("slow down")
		w := httptest.NewRecorder()
		a.Route(path)(w, httptest.NewRequest("POST", path, strings.NewReader(body)))
		if !strings.Contains(w.Body.String(), `"code":111`) || w.Header().Get("Retry-After") != "1" {
			t.Errorf("%s: %v %s", path, w.Header(), w.Body)
		}
	}
}
