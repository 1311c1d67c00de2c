package node

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestDeletedAppIsVacated: the events arrive before the request returns, whatever the vacate delays are.
func TestDeletedAppIsVacated(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.StateEvents.VacatedDelay = time.Hour
	n, target := run(t, cfg).ready(), newSink(t)
	var key struct{ Key string }
	n.steer("POST", "/accounts/default/apps", `{"id":"shop"}`, http.StatusCreated, nil)
	n.steer("POST", "/apps/shop/keys", `{"capability":{"*":["*"]}}`, http.StatusCreated, &key)
	n.steer("POST", "/apps/shop/namespaces", `{"id":"slow","vacated_delay":"30m"}`, http.StatusCreated, nil)
	n.steer("POST", "/apps/shop/rules", fmt.Sprintf(`{"id":"state","source":"channel.state","target":{"url":%q}}`, target.URL), http.StatusCreated, nil)
	c := n.connect("key=" + key.Key)
	c.attach("plain")
	c.attach("slow:a")
	n.occupy("chat:other")

	n.steer("DELETE", "/apps/shop", "", http.StatusNoContent, nil)
	got := target.got()
	if slices.Sort(got); !slices.Equal(got, []string{"occupied plain", "occupied slow:a", "vacated plain", "vacated slow:a"}) {
		t.Errorf("the target has received %q", got)
	}
	if log := n.log.String(); strings.Contains(log, "deleted before its rules") {
		t.Error("the deletion waited for its timeout")
	}
	n.steer("GET", "/apps/shop", "", http.StatusNotFound, nil)
}
