package node

import (
	"fmt"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/issuers"
)

// issuer is a token issuer of the configuration, with its keys if they are in a file.
type issuer struct {
	of   issuerOf
	read issuers.Issuer
	err  error // why its files cannot be read; read has no keys then
}

// issuerOf is what the configuration says of an issuer.
type issuerOf struct {
	app string
	config.Issuer
}

// issuersOf reads the token issuers of all apps. The configuration was validated, but files may have changed since, and apps that were
// applied to the whole cluster may name files that only other nodes have.
func issuersOf(apps []config.App) (list []issuer) {
	for a := range apps {
		for n := range apps[a].Issuers {
			i := &apps[a].Issuers[n]
			one := issuer{of: issuerOf{apps[a].ID, *i}, read: issuers.Issuer{
				Issuer: auth.Issuer{
					Name: i.Issuer, Audience: i.Audience, App: apps[a].ID, Key: i.Key, ClientIDClaim: i.ClientIDClaim, CapabilityClaim: i.CapabilityClaim,
				},
				URL: i.JWKSURL,
			}}
			var err error
			if one.read.File, err = i.Keys(); err != nil {
				one.err = fmt.Errorf("apps[%d].issuers[%d].keys_file: %w", a, n, err)
			} else if one.read.TLS, err = i.TLS.Config(); err != nil {
				one.err = fmt.Errorf("apps[%d].issuers[%d].tls.%w", a, n, err)
			}
			list = append(list, one)
		}
	}
	return list
}

// checkIssuers says what is wrong with the files of issuers.
func checkIssuers(apps []config.App) error {
	for _, i := range issuersOf(apps) {
		if i.err != nil {
			return i.err
		}
	}
	return nil
}

// setIssuers puts the token issuers of a configuration in force. An issuer whose files cannot be read keeps what was read of them
// before; without that, its tokens are refused with a status that has clients try again, since other nodes may have the files.
func (b *boot) setIssuers(apps []config.App) {
	var list []issuers.Issuer
	var unread []auth.Issuer
	inForce := map[issuerOf]bool{}
	for _, i := range issuersOf(apps) {
		read, ok := b.node.issuersRead.or(i.of, i.read, i.err)
		if !ok {
			b.log.Error("tokens of an issuer are refused: this node cannot read its files; copy them to this node and send SIGHUP", "issuer", i.of.Issuer.Issuer, "err", i.err)
			i.read.Issuer.Keys = noKeys{}
			unread = append(unread, i.read.Issuer)
			continue
		}
		if i.err != nil {
			b.log.Warn("the files of a token issuer cannot be read again; keeping the previous contents", "issuer", i.of.Issuer.Issuer, "err", i.err)
		}
		inForce[i.of] = true
		list = append(list, read)
	}
	b.node.issuersRead.only(inForce)
	b.keys.ReplaceIssuers(append(b.node.issuers.Replace(list), unread...))
}

// noKeys stands for public keys that this node cannot read.
type noKeys struct{}

// Verify implements auth.PublicKeys.
func (noKeys) Verify(_, _, _ string, _ []byte) error { return auth.ErrNoKeys }
