// Package customer creates customers as the manual describes them, through the APIs of a node. Each has its own account, and uses every
// feature that keeps state per app or per account. The growth test and the benchmark of many tenants share them.
package customer

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
)

// Listener selects a listener of a node.
type Listener int

// The listeners.
const (
	Admin Listener = iota
	Client
)

// Call sends a request with a JSON body, and returns the response. It fails unless the status is 2xx.
type Call func(to Listener, method, path, body string) (string, error)

// Customer is an account with one app. The app's ID is also its Pusher key, and its path prefix for Centrifugo.
type Customer struct {
	App, Account string
	Key          string // for Ably
	Secret       string // for Pusher and Centrifugo
}

// Plan is the plan of every account.
const Plan = "pro"

// CreatePlan must be called once, before Create.
func CreatePlan(call Call) error {
	_, err := call(Admin, "POST", "/v1/plans", `{"id":"`+Plan+`","connections":{"hard":1000},"channels":{"hard":100000},"messageRate":{"hard":10000},
		"monthlyMessages":{"hard":100000000},"retainedBytes":{"hard":1000000000},"workerGroups":{"hard":10},"presenceMembers":{"hard":100}}`)
	return err
}

// Named returns the customer whose app has an ID, without a key.
func Named(app string) Customer {
	return Customer{App: app, Account: "account-of-" + app, Secret: app + "-secret"}
}

// Request is one step of a sign-up. Its path and body may have the placeholders of Customer.Expand.
type Request struct {
	To                 Listener
	Method, Path, Body string
}

// AccountBody creates the account.
const AccountBody = `{"id":"{account}","name":"A customer","plan":"` + Plan + `"}`

// KeyBody creates a key that allows everything.
const KeyBody = `{"id":"root","revocableTokens":true,"capability":{"[*]*":["*"]}}`

// The settings of the dialects. Clients of all transports can use "private:…" and "presence:…" if their credentials grant those.
const (
	PusherBody = `{"app_id":"1","key":"{app}","secret":"{secret}","client_events":true,"webhooks":[{"url":"{webhook}","events":["channel_occupied","channel_vacated"]}]}`

	open           = `"allow_subscribe_for_client":true,"allow_publish_for_client":true,"allow_presence_for_client":true,"allow_history_for_client":true`
	on             = `{"enabled":true}`
	CentrifugoBody = `{"path_prefix":"/{app}","client":{"token":{"hmac_secret_key":"{secret}"}},"http_api":{"key":"{secret}"},
		"grpc_api":{"enabled":true,"key":"{secret}"},"channel":{"namespaces":[{"name":"private",` + open + `},
		{"name":"presence","presence":true,"history_size":10,"history_ttl":"60s",` + open + `}]},
		"sse":` + on + `,"http_stream":` + on + `,"uni_sse":` + on + `,"uni_http_stream":` + on + `,"uni_websocket":` + on + `}`
)

// Features are the requests that follow the creation of the account, its app and its key.
var Features = []Request{
	{Admin, "POST", "/v1/accounts/{account}/tokens", `{}`},
	{Admin, "PATCH", "/v1/apps/{app}/limits", `{"connections":{"hard":500},"apiRequestRate":{"hard":10000}}`},
	{Admin, "POST", "/v1/apps/{app}/namespaces", `{"id":"kept","persist":"24h","mutable_messages":true}`},
	{Admin, "POST", "/v1/apps/{app}/rules", `{"id":"state","source":"channel.state","target":{"url":"{webhook}"}}`},
	{Admin, "POST", "/v1/apps/{app}/rules", `{"id":"messages","source":"channel.message","channels":"^kept:","target":{"url":"{webhook}"}}`},
	{Admin, "POST", "/v1/apps/{app}/rules", `{"id":"members","source":"channel.members","target":{"url":"{webhook}"}}`},
	{Admin, "PUT", "/v1/apps/{app}/dialects/pusher", PusherBody},
	{Admin, "PUT", "/v1/apps/{app}/dialects/centrifugo", CentrifugoBody},
	{Admin, "PUT", "/v1/apps/{app}/blocks/troll", `{}`},
	{Client, "POST", "/keys/{app}.root/revokeTokens?{auth}", `{"targets":["clientId:former"]}`},
	{Client, "POST", "/{app}/api/block_user?api_key={secret}", `{"user":"troll"}`},
	{Client, "PUT", "/worker-groups/jobs?{auth}", `{"prefix":"job:"}`},
	{Client, "POST", "/channels/kept:orders/messages?{auth}", `{"data":"first"}`},
}

// Expand replaces {app}, {account}, {secret}, {auth} and {webhook}.
func (c Customer) Expand(text, webhook string) string {
	return strings.NewReplacer(
		"{app}", c.App, "{account}", c.Account, "{secret}", c.Secret, "{auth}", "key="+url.QueryEscape(c.Key), "{webhook}", webhook,
	).Replace(text)
}

// Create signs up a customer, whose rules deliver to a webhook.
func Create(call Call, app, webhook string) (Customer, error) {
	c := Named(app)
	if _, err := call(Admin, "POST", "/v1/accounts", c.Expand(AccountBody, "")); err != nil {
		return c, err
	}
	if _, err := call(Admin, "POST", "/v1/accounts/"+c.Account+"/apps", `{"id":"`+app+`"}`); err != nil {
		return c, err
	}
	answer, err := call(Admin, "POST", "/v1/apps/"+app+"/keys", KeyBody)
	if err != nil {
		return c, err
	}
	var created struct{ Key string }
	if err := json.Unmarshal([]byte(answer), &created); err != nil {
		return c, err
	}
	c.Key = created.Key
	for _, r := range Features {
		if _, err := call(r.To, r.Method, c.Expand(r.Path, webhook), c.Expand(r.Body, webhook)); err != nil {
			return c, fmt.Errorf("%s %s of %s: %w", r.Method, r.Path, app, err)
		}
	}
	return c, nil
}
