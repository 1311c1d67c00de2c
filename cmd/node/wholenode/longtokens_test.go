package wholenode

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node"
	"innkeeper/raftstore"
)

func TestTokensAreCompressedOnlyWithoutOlderNodes(t *testing.T) {
	older := true
	options := nodetest.Options{Gateways: 1, Tune: func(index int, o *node.Options) {
		if index == 0 && older {
			o.Level = raftstore.Level8
		}
	}}
	nodetest.Run(t, options, func(c *nodetest.Cluster) {
		app := c.App().Create()
		gateway, room := app.On(1), strings.Repeat("a", 1500)
		keyName, _, _ := strings.Cut(app.Key, ":")
		body := fmt.Sprintf(`{"capability":%q}`, `{"b":["*"],"`+room+`":["*"]}`)
		check := func(compressed bool) error {
			text, err := gateway.Call("POST", gateway.URL("/keys/"+keyName+"/requestToken"), body, "Authorization", "Bearer "+app.Key)
			if err != nil {
				return err
			}
			var issued struct{ Token string }
			app.Must(json.Unmarshal([]byte(text), &issued))
			if short := len(issued.Token) < len(room); short != compressed {
				return fmt.Errorf("the token has %d bytes", len(issued.Token))
			}
			_, err = app.Call("POST", app.URL("/channels/b/messages"), `{"name":"a"}`, "Authorization", "Bearer "+issued.Token)
			return err
		}
		app.Must(check(false))
		for _, older = range []bool{false, true} { // an upgrade, and a rollback
			app.Must(c.Nodes[0].Stop())
			c.Start()
			app.Eventually("the token's form follows the versions", func() error { return check(!older) })
		}
	})
}
