package wholenode

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestGatewayNodeIssuesCompressedTokens(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Gateways: 1}, func(c *nodetest.Cluster) {
		app := c.App().Create()
		gateway, room := app.On(1), strings.Repeat("a", 1500)
		keyName, _, _ := strings.Cut(app.Key, ":")
		body := fmt.Sprintf(`{"capability":%q}`, `{"b":["*"],"`+room+`":["*"]}`)
		text, err := gateway.Call("POST", gateway.URL("/keys/"+keyName+"/requestToken"), body, "Authorization", "Bearer "+app.Key)
		app.Must(err)
		var issued struct{ Token string }
		app.Must(json.Unmarshal([]byte(text), &issued))
		if len(issued.Token) >= len(room) {
			app.Fatalf("the token has %d bytes", len(issued.Token))
		}
		_, err = app.Call("POST", app.URL("/channels/b/messages"), `{"name":"a"}`, "Authorization", "Bearer "+issued.Token)
		app.Must(err)
	})
}
