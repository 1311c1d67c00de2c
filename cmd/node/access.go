package node

import (
	"strings"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/admin/signon"
	"innkeeper/transport/control"
)

// accessOf is who may use the admin address, by a configuration that was validated.
func accessOf(c config.Admin) *control.Access {
	anonymous, err := control.ParseAnonymous(c.Anonymous)
	if err != nil {
		anonymous = control.AnonymousNone
	}
	a := &control.Access{Tokens: c.Tokens, Anonymous: anonymous}
	for _, t := range c.Access {
		role, _ := control.ParseRole(t.Role) // a role that cannot be read may do nothing
		a.Named = append(a.Named, control.Credential{Name: t.Name, Role: role, Token: t.Token})
	}
	return a
}

// signOn has people sign in to the dashboard at the identity provider of a configuration; nil if it has none.
func (b *boot) signOn(c config.AdminOIDC, access *control.Access) *signon.Provider {
	if c.Issuer == "" {
		return nil
	}
	at := strings.TrimSuffix(c.URL, "/")
	access.People, access.SignOn = c.ClientSecret, at+control.SignOnPath
	return signon.New(signon.Config{
		Issuer: c.Issuer, ClientID: c.ClientID, ClientSecret: c.ClientSecret, URL: at + "/", Claim: c.Claim, Values: c.Values, Scopes: c.Scopes, Logger: b.log,
		Session: access.SignInPerson,
	})
}

// warnReadable logs that others than this machine can read the admin address without a token or a certificate.
func (n *Node) warnReadable() {
	access := ""
	switch a := accessOf(n.inForce.Load().Admin); {
	case n.cfg.Node.AdminListen == "" || Loopback(n.AdminAddr()) || n.cfg.Node.AdminTLS.ClientCAFile != "" || a.Anonymous != control.AnonymousViewer:
		return
	case a.HasTokens():
		access = "anyone who can reach it can read channels, client addresses and rules"
	default:
		access = "anyone who can reach it can read channels, client addresses and rules, download backups with all keys, and stop nodes"
	}
	n.log.Warn("the admin address is open: "+access+"; set admin.access and admin.anonymous", "listen", n.AdminAddr())
}
