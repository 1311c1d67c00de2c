package centrifugotest

import (
	"errors"
	"net/http"
	"strings"
	"testing"
)

func TestMonthlyQuotaRefusesPublishes(t *testing.T) {
	n := startCluster(t, 1, `{
  "http_server": {"internal_port": "9000"},
  "http_api": {"key": "api-key"},
  "client": {"token": {"hmac_secret_key": "token-secret"}},
  "channel": {"without_namespace": {"allow_publish_for_client": true}}
}`)[0]
	if code, text := request(http.MethodPatch, "http://"+n.AdminAddr()+"/v1/apps/centrifugo/limits", `{"monthlyMessages":{"hard":1}}`, "Content-Type", "application/json"); code != http.StatusOK {
		t.Fatalf("setting the quota: %d %s", code, text)
	}
	const limitExceeded = `"code":106`
	await(t, func() error {
		if reply := callAPI(n.api, "publish", `{"channel":"a","data":1}`); !strings.Contains(reply, limitExceeded) {
			return errors.New(reply)
		}
		return nil
	})
	c := dial(t, n.ClientAddr())
	expectContains(t, c.call(connectCommand(`{"sub":"ann"}`)), `"connect"`)
	expectContains(t, c.call(`"publish":{"channel":"a","data":1}`), limitExceeded)
}
