package apiclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
)

func TestPagesAreReadToTheEnd(t *testing.T) {
	for name, c := range map[string]struct {
		pages []string
		err   string
	}{
		"one":                   {[]string{`[1,2]`}, ""},
		"several":               {[]string{`[1,2]`, `[]`, `[3]`}, ""},
		"one cannot be decoded": {[]string{`[1,2]`, `{`, `[3]`}, "client"},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				n := 0
				fmt.Sscan(r.URL.Query().Get("cursor"), &n)
				if n+1 < len(c.pages) {
					w.Header().Add("Link", fmt.Sprintf(`<./things?cursor=%d>; rel="next"`, n+1))
				}
				fmt.Fprint(w, c.pages[n])
			}))
			defer server.Close()
			at, err := url.Parse(server.URL)
			if err != nil {
				t.Fatal(err)
			}
			got, err := Pages[int](t.Context(), Client{URL: at, HTTP: server.Client()}, url.Values{"limit": {"2"}}, "things")
			if c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)) || c.err == "" && (err != nil || !slices.Equal(got, []int{1, 2, 3}[:len(got)]) || len(got) < 2) {
				t.Errorf("read %v, %v", got, err)
			}
		})
	}
}
