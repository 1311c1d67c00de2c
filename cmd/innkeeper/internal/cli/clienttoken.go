package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/auth"
)

type TokenCmd struct {
	Create tokenCreateCmd `cmd:"" help:"Create and print a client token."`
}

type tokenCreateCmd struct {
	apiclient.ClientFlags
	ClientID   string        `name:"client-id" filled:"" placeholder:"ID" help:"Client ID of the token, or * for any. Default: anonymous."`
	Allow      []string      `sep:"none" placeholder:"CHANNELS=OPERATIONS" help:"Allowed operations, such as 'chat:*=subscribe,publish'. Can be repeated. Default: the key's capability."`
	Capability string        `filled:"" placeholder:"JSON" help:"Allowed operations as JSON, such as {\"chat:*\":[\"subscribe\",\"publish\"]}."`
	TTL        time.Duration `name:"ttl" placeholder:"DURATION" help:"How long the token is valid. Default: 1h."`
	JSON       bool          `name:"json" help:"Show the token with its details."`
}

func (tokenCreateCmd) Help() string {
	return `Use this command for testing. In production, your backend should issue tokens. A token never allows more than its key. Other commands accept a token in --key.

Examples:
  innkeeper token create --client-id ada --allow 'chat:*=subscribe,presence' --ttl 10m
  innkeeper subscribe chat:hello --key "$(innkeeper token create --allow 'chat:*=subscribe')"`
}

// capability is what the token is to allow, as JSON; "" is all.
func (c tokenCreateCmd) capability() (string, error) {
	if len(c.Allow) == 0 {
		return c.Capability, nil
	}
	if c.Capability != "" {
		return "", terminal.UsageError(errors.New("--allow and --capability are both given; choose one"))
	}
	all := map[string][]string{}
	for _, text := range c.Allow {
		at := strings.LastIndexByte(text, '=')
		if at < 1 || at == len(text)-1 {
			return "", terminal.UsageError(fmt.Errorf("--allow: %q is not of the form CHANNELS=OPERATIONS, such as 'chat:*=subscribe,publish'", text))
		}
		all[text[:at]] = append(all[text[:at]], strings.Split(text[at+1:], ",")...)
	}
	b, err := json.Marshal(all)
	return string(b), err
}

// Run creates a token.
func (c tokenCreateCmd) Run(env terminal.Env) error {
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	if !apiclient.IsKey(base.Key) {
		return terminal.UsageError(errors.New("a token cannot create another token; use an API key"))
	}
	capability, err := c.capability()
	if err != nil {
		return err
	}
	name, _, _ := strings.Cut(base.Key, ":")
	request := map[string]any{"keyName": name}
	if c.ClientID != "" {
		request["clientId"] = c.ClientID
	}
	if capability != "" {
		request["capability"] = capability
	}
	if c.TTL != 0 {
		request["ttl"] = c.TTL.Milliseconds()
	}
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	answer, err := base.REST(ctx, http.MethodPost, body, "keys", name, "requestToken")
	if err != nil {
		return err
	}
	var made auth.TokenDetails
	if err := json.Unmarshal(answer, &made); err != nil || made.Token == "" {
		return apiclient.UnexpectedResponse(base.Redacted(), "client", cmp.Or(err, errors.New("no token")))
	}
	if c.JSON {
		return terminal.WriteJSON(env.Stdout, made)
	}
	_, err = fmt.Fprintln(env.Stdout, made.Token)
	return err
}
