package nodetest

import (
	"encoding/json"
	"fmt"
)

// CreateKey adds a key with a capability in JSON, and returns the whole key.
func (a *App) CreateKey(capability string) string {
	a.T.Helper()
	var created struct{ Key string }
	a.Must(json.Unmarshal([]byte(a.Change("POST", "/keys", `{"revocableTokens":true,"capability":`+capability+`}`)), &created))
	return created.Key
}

// Create creates the app with a key that allows everything, and without further dialects.
func (a *App) Create() *App {
	a.T.Helper()
	_, err := a.Admin("POST", "/v1/accounts/default/apps", `{"id":"`+a.ID+`"}`)
	a.Must(err)
	a.Key = a.CreateKey(`{"*":["*"]}`)
	return a
}

// PusherSettings returns the app's Pusher section. more starts with a comma, or is empty.
func (a *App) PusherSettings(more string) string {
	return fmt.Sprintf(`{"app_id":"1","key":%q,"secret":%q,"client_events":true%s}`, a.ID, a.Secret, more)
}

// CentrifugoSettings returns the app's Centrifugo section, which enables all transports.
func (a *App) CentrifugoSettings(channel string) string {
	const on = `{"enabled":true}`
	return fmt.Sprintf(`{"path_prefix":"/%[1]s","client":{"token":{"hmac_secret_key":%[2]q},"ping_interval":"1h"},
		"http_api":{"key":%[2]q},"grpc_api":{"enabled":true,"key":%[2]q},"channel":%[3]s,
		"sse":%[4]s,"http_stream":%[4]s,"uni_sse":%[4]s,"uni_http_stream":%[4]s,"uni_websocket":%[4]s}`, a.ID, a.Secret, channel, on)
}

// OpenToClients are the options of a Centrifugo namespace that let any client subscribe and publish.
const OpenToClients = `"allow_subscribe_for_client":true,"allow_publish_for_client":true`

// CreateWithAllDialects creates an app whose channels "private:…" and "presence:…" are available to the clients of all dialects.
func (a *App) CreateWithAllDialects() *App {
	a.T.Helper()
	a.Create()
	a.Change("PUT", "/dialects/pusher", a.PusherSettings(""))
	a.Change("PUT", "/dialects/centrifugo", a.CentrifugoSettings(`{"without_namespace":{`+OpenToClients+`},
		"namespaces":[{"name":"private",`+OpenToClients+`},{"name":"presence","presence":true,`+OpenToClients+`}]}`))
	return a
}
