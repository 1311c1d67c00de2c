package api

import (
	"encoding/json"

	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/accounts"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/control"
	"innkeeper/transport/limits"
)

// maxAccountTokens is how many valid tokens one account can have.
const maxAccountTokens = 1000

type shownToken struct {
	ID      string `json:"id"`
	Account string `json:"accountId"`
	Name    string `json:"name,omitempty"`
	Created int64  `json:"created"`
	Expires int64  `json:"expires,omitempty"`
	// Token and Page are only in the response to the creation.
	Token string `json:"token,omitempty"`
	Page  string `json:"page,omitempty"` // a path on the client listener
}

func showToken(account string, t accounts.Token) shownToken {
	return shownToken{ID: t.ID, Account: account, Name: t.Name, Created: t.CreatedMs, Expires: t.ExpiresMs}
}

func (s tokenOps) tokenRows(account string) []tables.Row {
	return s.c.Log.Scan(accounts.TokenTable, tables.Range{Prefix: accounts.TokenKey(account, "")})
}

func (s tokenOps) listAccountTokens(r *control.Request) (any, error) {
	id := r.Path("account")
	record, _, err := accountOps(s).findAccount(id)
	if err != nil {
		return nil, err
	}
	list := []shownToken{}
	for _, row := range s.tokenRows(id) {
		var t accounts.Token
		if json.Unmarshal(row.Value, &t) == nil && t.Incarnation == record.Incarnation() {
			list = append(list, showToken(id, t))
		}
	}
	return control.Page(r, list, func(t shownToken) string { return t.ID })
}

func (s tokenOps) createAccountToken(r *control.Request, in struct{ Name, Duration string }) (any, error) {
	ctx, id, nowMs := r.Context(), r.Path("account"), s.c.Clock.Now().UnixMilli()
	if len(in.Name) > 200 {
		return nil, invalidField("name", "%.40q has %d bytes; it must have at most 200", in.Name, len(in.Name))
	}
	expiresMs, err := expiry(nowMs, in.Duration, "such as 30m or 720h, or left out for a token that does not expire")
	if err != nil {
		return nil, err
	}
	record, _, err := accountOps(s).findAccount(id)
	switch {
	case err != nil:
		return nil, err
	case record.State == accounts.Deleting:
		return nil, beingDeleted(id)
	case len(s.tokenRows(id)) >= maxAccountTokens:
		return nil, control.Conflict("the account has %d tokens, which is the maximum; revoke some, or give them a duration", maxAccountTokens)
	case record.State == accounts.Implicit: // otherwise the token would outlive the account's last app, and pass to the next user of the ID
		_, err = accountOps(s).saveAccount(ctx, id, accountInput{}, false, func(accounts.Record) error { return nil })
	}
	if err != nil {
		return nil, err
	}
	token, text := accounts.NewToken(id, record.Incarnation())
	token.Name, token.CreatedMs, token.ExpiresMs = in.Name, nowMs, expiresMs
	shown := showToken(id, token)
	shown.Token, shown.Page = text, "/account/#token="+text
	return control.Created(shown), s.putRow(ctx, accounts.TokenTable, accounts.TokenKey(id, token.ID), token, token.ExpiresMs)
}

func (s tokenOps) deleteAccountToken(r *control.Request) (any, error) {
	key := accounts.TokenKey(r.Path("account"), r.Path("token"))
	if _, found := s.c.Log.Row(accounts.TokenTable, key); !found {
		return nil, control.NotFound("token with the ID", r.Path("token")[:min(len(r.Path("token")), 10)]) // it may be a whole token
	}
	return control.NoContent, s.deleteRow(r.Context(), accounts.TokenTable, key)
}

// ownLimits is what a customer sees of its account.
type ownLimits struct {
	shownLimits
	Name   string         `json:"name,omitempty"`
	Status accounts.State `json:"status"`
	// Remaining is what is left of each hard limit on a total.
	Remaining map[string]int64 `json:"remaining"`
}

// OwnLimits answers a customer's request for its limits.
func (s Customer) OwnLimits(_ *control.Request, account meter.Account) (any, error) {
	shown, err := limitOps(s).showLimits(limits.AccountScope(account.ID))
	labels := accountOps(s).labelsOf(account.ID)
	out := ownLimits{shown, labels.Name, labels.Status, map[string]int64{}}
	for n := range limits.NumNames {
		if hard := shown.Limits[n].Hard; hard > 0 && !n.Single() {
			out.Remaining[n.String()] = max(hard-shown.Now[n.String()].Value, 0)
		}
	}
	return out, err
}

// OwnStats answers a customer's request for its statistics.
func (s Customer) OwnStats(r *control.Request, account meter.Account) (any, error) {
	return s.stats(r, account.Series(), "")
}
