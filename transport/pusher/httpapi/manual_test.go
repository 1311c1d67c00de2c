package httpapi

import (
	"fmt"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"

	"innkeeper/transport/errcode"
)

// TestCompatibilityPage compares the page's routes, statuses and limits with the API.
func TestCompatibilityPage(t *testing.T) {
	text, err := os.ReadFile("../../../docs/reference/pusher-compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	_, api, _ := strings.Cut(string(text), "\n## HTTP API")
	api, _, _ = strings.Cut(api, "\n## ")

	documented := map[*endpoint]bool{}
	for _, m := range regexp.MustCompile("(?m)^\\| `([A-Z]+) (/[^`]*)`").FindAllStringSubmatch(api, -1) {
		r, _ := parseRoute(&url.URL{Path: "/apps/1" + m[2]})
		if r.endpoint == nil || r.endpoint.method != m[1] {
			t.Errorf("%s %s is documented but not served", m[1], m[2])
		}
		documented[r.endpoint] = true
	}
	for i, e := range endpoints {
		if !documented[&endpoints[i]] {
			t.Errorf("%s %s…%s is served but not documented", e.method, e.prefix, e.suffix)
		}
	}

	for _, code := range []int{
		errcode.BadRequest, errcode.TooLarge, errcode.ChannelLimit, errcode.MonthlyQuota, errcode.RejectedByRule,
		errcode.RateMessages, errcode.Timeout, errcode.Busy,
	} {
		w := httptest.NewRecorder()
		if Fail(w, nil, errcode.New(code)); !strings.Contains(api, fmt.Sprintf("\n| %d |", w.Code)) {
			t.Errorf("error %d has the undocumented status %d", code, w.Code)
		}
	}

	for _, row := range []string{
		fmt.Sprintf("| Channels per trigger | 100 | %d |", maxChannels),
		fmt.Sprintf("| Events per batch | 10 | %d, and %d MiB per request |", maxBatch, maxBodyBytes>>20),
		fmt.Sprintf("| Channels in `GET /channels` | | %d,%03d |", maxListed/1000, maxListed%1000),
	} {
		if !strings.Contains(string(text), row) {
			t.Errorf("the page lacks the row %s", row)
		}
	}
}
