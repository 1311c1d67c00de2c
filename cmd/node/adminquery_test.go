package node

import (
	"regexp"
	"strings"
	"testing"

	"innkeeper/transport/control"
)

func TestOurRoutesRefuseUnknownParameters(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := run(t, closed(t.TempDir())).ready()
		wildcard := regexp.MustCompile(`\{[^}$]*\}`)
		for _, route := range n.boot.Load().server.Routes.Load().Routes {
			if route.Role == control.Public || route.Has(control.AnyQuery) || route.Handler == nil {
				continue
			}
			path := strings.TrimSuffix(wildcard.ReplaceAllString(route.Path, "demo"), "{$}")
			if status, answer := n.asOperator(masterToken, route.Method, path+"?clientID=a", ""); status != 400 || !strings.Contains(answer, "clientID") {
				t.Errorf("%s %s: %d %s", route.Method, path, status, answer)
			}
		}
		for _, path := range []string{"/events", "/occupied", "/members"} {
			res, answer := request(t, "GET", "http://"+n.ClientAddr()+path+"?prefx=a&v=2&rnd=1", rootKey, "", nil)
			if res.StatusCode != 400 || !strings.Contains(string(answer), "prefx") {
				t.Errorf("GET %s: %d %s", path, res.StatusCode, answer)
			}
		}
	})
}
