package wholenode

import (
	"io"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestUsageRoutesRefuseUnknownParameters(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		time.Sleep(usageCommitted)
		listener := "http://" + nodetest.NodeIP(0) + nodetest.AdminPort
		admin, token := listener+"/v1", a.token("acme").Token
		get := func(url string) (warning, body string) {
			var header []string
			if strings.Contains(url, "/account/") {
				header = []string{"Authorization", "Bearer " + token}
			}
			response, err := a.Do("GET", url, "", header...)
			a.Must(err)
			defer response.Body.Close()
			text, err := io.ReadAll(response.Body)
			a.Must(err)
			return response.Header.Get("X-Innkeeper-Warning"), response.Status + string(text)
		}
		for _, url := range []string{
			admin + "/usage?month=2000-01", admin + "/usage?progress=true", admin + "/usage?format=csv", admin + "/statements?month=2000-01&limit=5",
			admin + "/statements/feed?cursor=", admin + "/accounts/acme/statements?rows=account", admin + "/accounts/acme/stats?by=day",
			admin + "/apps/shop/stats?unit=day", a.URL("/account/usage?timezone=UTC"), a.URL("/account/statements?limit=1"),
			a.URL("/account/stats?unit=day"), a.URL("/account/limits?"), admin + "/apps?limit=1", admin + "/accounts/acme/tokens?search=a", admin + "/apps/shop?",
			listener + "/meter?unit=day&account=acme&consistency=stale", listener + "/messages?app=shop&channels=1&largest=1&limit=1",
		} {
			_, body := get(url)
			a.Expect(url+body, "200 OK")
			_, body = get(url + "&period=2026-11")
			a.Expect(url+body, "400 Bad Request", `the parameter \"period\" is unknown`)
		}
		for _, name := range []string{"account", "app", "month"} {
			_, body := get(admin + "/usage?" + name + "=")
			a.Expect(body, "400 Bad Request", "is empty")
		}
		warning, body := get(a.URL("/stats?v=6&period=2026-11&key=" + a.Key))
		a.Expect(warning+body, "200 OK", `the unknown parameter "period" was ignored`)
	})
}
