package apiclient

import (
	"fmt"
	"net/http"
	"strings"
)

// WrongListener reports that a request for the admin API reached the client listener.
type WrongListener struct{ host string }

func (e *WrongListener) Error() string {
	return e.host + " is the client address of a node, but this command needs its admin address\n" +
		"pass the address in node.admin_listen, whose port is 8180 by default, with --admin"
}

// fromClientListener recognizes the refusals of the client API by their header. The admin listener sends it only when it is overloaded.
func fromClientListener(res *http.Response) bool {
	return res.StatusCode/100 == 4 && res.StatusCode != http.StatusTooManyRequests && res.Header.Get("X-Ably-Errorcode") != ""
}

// explainAdminListener adds a remedy if a request for the client API reached the admin listener.
func explainAdminListener(refusal *Refusal, host string) {
	if strings.HasSuffix(refusal.Text, "GET / lists the routes") || strings.Contains(refusal.Text, "admin.tokens") {
		refusal.Text = fmt.Sprintf("%s is the admin address of a node, but this command needs its client address\n"+
			"pass the address in node.listen, whose port is 8080 by default, with --url", host)
	}
}
