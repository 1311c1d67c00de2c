package config

import (
	"fmt"
	"net/url"
	"strings"

	"innkeeper/transport/control"
	"innkeeper/transport/web/redact"
)

const minTokenLength = 16

// admin checks who may use the admin address. Tokens are never repeated.
func (base checker) admin() {
	c := adminChecker{base}
	a := &c.cfg.Admin
	for i, token := range a.Tokens {
		c.token(fmt.Sprintf("admin.tokens[%d]", i), token)
	}
	names, tokens := map[string]int{}, map[string]int{}
	for i, access := range a.Access {
		at := fmt.Sprintf("admin.access[%d]", i)
		if c.id(at+".name", access.Name, "token") {
			if first, ok := names[access.Name]; ok {
				c.bad(at+".name", "%q is also the name of admin.access[%d]; names must differ, since the audit log shows them", access.Name, first)
			} else {
				names[access.Name] = i
			}
		}
		if _, err := control.ParseRole(access.Role); err != nil {
			c.bad(at+".role", "%v", err)
		}
		c.token(at+".token", access.Token)
		if first, ok := tokens[access.Token]; ok {
			c.bad(at+".token", "is also the token of admin.access[%d]; each entry needs its own token", first)
		} else {
			tokens[access.Token] = i
		}
	}
	if _, err := control.ParseAnonymous(a.Anonymous); err != nil {
		c.bad("admin.anonymous", "%v", err)
	}
	if listen := c.cfg.Node.AdminListen; a.Anonymous == "admin" && exposed(listen) {
		c.bad("admin.anonymous", "admin is allowed only on a loopback address, but node.admin_listen is %q; remove the setting, or listen on 127.0.0.1", listen)
	}
	for i, account := range a.OwnAccounts {
		if account == "" || strings.TrimSpace(account) != account {
			c.bad(fmt.Sprintf("admin.own_accounts[%d]", i), "%q is not the ID of an account; write it as innkeeper accounts list shows it", account)
		}
	}
	c.oidc()
}

func (c adminChecker) oidc() {
	o := &c.cfg.Admin.OIDC
	if o.Issuer == "" {
		if o.ClientID+o.ClientSecret+o.URL+o.Claim != "" || len(o.Values)+len(o.Scopes) > 0 {
			c.bad("admin.oidc.issuer", "is missing; it must be the address of the identity provider, such as https://login.example.com/realms/ops")
		}
		return
	}
	for _, address := range []struct{ key, value string }{{"issuer", o.Issuer}, {"url", o.URL}} {
		u, err := url.Parse(address.value)
		if err != nil || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "" || u.User != nil || u.Scheme != "https" && !(u.Scheme == "http" && hostKey(u.Hostname()) == "loopback") {
			c.bad("admin.oidc."+address.key, "%q is not usable; it must look like https://ops.example.com/innkeeper, and http is allowed only for loopback addresses", redact.URL(address.value))
		}
	}
	for _, needed := range []struct{ key, value, is string }{
		{"client_id", o.ClientID, "the dashboard's client ID at the identity provider"},
		{"claim", o.Claim, "the claim that grants access to the dashboard, such as groups or email"},
		{"values", strings.Join(o.Values, ""), "the values of admin.oidc.claim that grant access"},
	} {
		if needed.value == "" {
			c.bad("admin.oidc."+needed.key, "is missing; it must be %s", needed.is)
		}
	}
	if len(o.ClientSecret) < minTokenLength {
		c.bad("admin.oidc.client_secret", "has %d characters; it needs at least %d, because it also signs the sessions of browsers", len(o.ClientSecret), minTokenLength)
	}
	if len(c.cfg.Admin.Tokens)+len(c.cfg.Admin.Access) == 0 {
		c.bad("admin.oidc", "needs admin.tokens or admin.access as well, because the CLI cannot use single sign-on")
	}
}

func (c adminChecker) token(key, token string) {
	switch {
	case len(token) < minTokenLength:
		c.bad(key, "has %d characters; it needs at least %d; generate one with: openssl rand -base64 24", len(token), minTokenLength)
	case strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }):
		c.bad(key, "contains white space or non-ASCII characters, which are not allowed in a header")
	}
}

// adminChecker validates the admin section.
type adminChecker struct{ checker }
