package wholenode

import (
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
)

// withoutCaps is a Centrifugo user to whom the backend has granted no channel.
var withoutCaps = nodetest.User{ID: "eve", Claims: map[string]any{"caps": nil}}

func TestCentrifugoNamespacesDoNotOpenPusherChannels(t *testing.T) {
	const open = `"presence":true,"history_size":9,"history_ttl":"1m","allow_history_for_client":true,"allow_presence_for_client":true,` + nodetest.OpenToClients
	const denied = `"code":103`
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		for name, channel := range map[string]string{
			"namespaces":       `{"without_namespace":{` + open + `},"namespaces":[{"name":"private",` + open + `},{"name":"presence",` + open + `},{"name":"pusher-user",` + open + `}]}`,
			"another boundary": `{"namespace_boundary":"/","without_namespace":{` + open + `}}`,
		} {
			c.Go(name, func(a *nodetest.App) {
				a.Create().Change("PUT", "/dialects/centrifugo", a.CentrifugoSettings(channel))
				early := a.MustOpen("centrifugo/websocket", withoutCaps, "private:orders")
				a.Change("PUT", "/dialects/pusher", a.PusherSettings(`,"public_channels":false`))
				early.Expect(`"unsubscribe"`)

				s := a.MustOpen("centrifugo/websocket", withoutCaps, "lobby", "private:not a Pusher name")
				for _, name := range []string{"private:orders", "private:encrypted-orders", "private:cache-orders", "presence:room", "pusher-user:ann"} {
					for _, command := range []string{"subscribe", "history", "presence", "presence_stats"} {
						a.Refused(s.Ask(`"`+command+`":`, `"error":`, `{"id":2,%q:{"channel":%q}}`, command, name), denied)
					}
					a.Refused(s.Publish(name, "forged"), denied)
				}

				granted := a.MustOpen("centrifugo/websocket", nodetest.Ann, "private:orders")
				a.Must(a.MustOpen("pusher/http_api", nodetest.Ann).Publish("private:orders", "confidential"))
				granted.Expect("confidential")
				a.Must(granted.Ask(`"history":`, `"error":`, `{"id":4,"history":{"channel":"private:orders"}}`))
			})
		}
	})
}
