package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"innkeeper/transport/auth/jwks"
	"innkeeper/transport/web/redact"
)

// Keys reads KeysFile, nil if there is none.
func (i *Issuer) Keys() (*jwks.Set, error) {
	if i.KeysFile == "" {
		return nil, nil
	}
	text, err := readPEMFile(i.KeysFile)
	if err != nil {
		return nil, err
	}
	set, err := jwks.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", i.KeysFile, err)
	}
	return set, nil
}

// source tells people where the public keys come from.
func (i *Issuer) source() string {
	return cmp.Or(i.KeysFile, redact.URL(i.JWKSURL), "discovered")
}

func (c checker) issuers(at string, app *App) {
	for n := range app.Issuers {
		i, at := &app.Issuers[n], fmt.Sprintf("%s.issuers[%d]", at, n)
		if i.Issuer == "" {
			c.bad(at+".issuer", "is missing; it must be the claim iss of the tokens, such as https://example.eu.auth0.com/")
		}
		if i.Audience == "" {
			c.bad(at+".audience", "is missing; it must be in the claim aud of the tokens, so that tokens for other services of this issuer are refused")
		}
		ids := app.keyIDs()
		switch _, _, ok := app.signingKey(i.Key); {
		case len(ids) == 0: // the keys are the problem
		case i.Key == "":
			c.bad(at+".key", "is missing; it must be the id of the key whose capability limits the tokens: %s", or(ids))
		case !ok:
			c.bad(at+".key", "%q is not the id of a key of app %q; it must be %s", redact.KeyName(i.Key), app.ID, or(ids))
		}
		c.issuerKeys(at, i)
	}
}

// issuerKeys checks where the public keys come from.
func (c checker) issuerKeys(at string, i *Issuer) {
	if i.KeysFile != "" {
		switch _, err := i.Keys(); {
		case i.JWKSURL != "":
			c.bad(at+".jwks_url", "is set together with keys_file; remove one of them")
		case i.TLS != (TLS{}):
			c.bad(at+".tls", "is set together with keys_file, and a file needs no connection; remove one of them")
		case errors.Is(err, jwks.ErrEmpty): // an error would leave a running node with the withdrawn keys
			c.warn(at+".keys_file", "%v, so all tokens of the issuer %q are rejected; to accept them, add a public key to the file", err, i.Issuer)
		case err != nil:
			c.bad(at+".keys_file", "%v", err)
		}
		return
	}
	key, from := at+".jwks_url", i.JWKSURL
	if from == "" {
		if from = i.Issuer; from == "" {
			return
		}
		if !hasScheme(from, "http", "https") {
			c.bad(key, "is missing, and the issuer %q is not a URL, so its keys cannot be discovered; set jwks_url or keys_file", i.Issuer)
			return
		}
		key = at + ".issuer"
	}
	if u, err := url.Parse(from); err != nil || !hasScheme(from, "http", "https") || u.Hostname() == "" {
		c.bad(key, "%q is not an address; it must look like https://login.example.com/jwks.json", redact.URL(from))
		return
	}
	c.tls(at, &Target{URL: from, TLS: i.TLS})
}

// distinctIssuers checks that a token names one app.
func (c checker) distinctIssuers() {
	type pair struct{ issuer, audience string }
	seen := map[pair]string{}
	for a := range c.cfg.Apps {
		for n, i := range c.cfg.Apps[a].Issuers {
			at := fmt.Sprintf("apps[%d].issuers[%d]", a, n)
			key := pair{i.Issuer, i.Audience}
			if first := seen[key]; first != "" && i.Issuer != "" && i.Audience != "" {
				c.bad(at+".audience", "%q is the audience of %s as well; entries with the same issuer need different audiences", i.Audience, first)
				continue
			}
			seen[key] = at
		}
	}
}

// keyIDs are the ids of the app's keys that can be read.
func (a *App) keyIDs() (ids []string) {
	for _, k := range a.Keys {
		name, _, _ := strings.Cut(k.Key, ":")
		if _, id, ok := strings.Cut(name, "."); ok && id != "" {
			ids = append(ids, id)
		}
	}
	return ids
}
