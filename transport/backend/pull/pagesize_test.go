package pull

import (
	"fmt"
	"strings"
	"testing"
)

func TestLongNamesShortenPages(t *testing.T) {
	const channels = 400
	s := newFakeSource()
	for i := range channels {
		s.toggle("demo", fmt.Sprint(i, strings.Repeat("\x01", 2000))) // 12 KB in JSON
	}
	h := handler(s)
	listed, pages := map[string]bool{}, 0
	for cursor := ""; pages == 0 || cursor != ""; pages++ {
		page := get[occupiedBody](t, h.Occupied, "limit=10000&cursor="+cursor, 200)
		for _, c := range page.Channels {
			listed[c.Channel] = true
		}
		cursor = page.Next
	}
	if len(listed) != channels || pages != 3 {
		t.Errorf("%d channels on %d pages", len(listed), pages)
	}
	events := 0
	for after := uint64(0); after < channels; pages++ { // the rule for a response with fewer events than the limit
		page := get[eventsBody](t, h.Events, fmt.Sprint("limit=10000&after=", after), 200)
		events, after = events+len(page.Events), page.Last
	}
	if events != channels || pages != 6 {
		t.Errorf("%d events, and %d pages in all", events, pages)
	}
}
