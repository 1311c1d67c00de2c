package auth

import "innkeeper/transport/errcode"

// Recheck returns why the identity of an HTTP request is no longer valid, or nil. If the key's permissions have changed, it passes the
// refreshed identity to allowed. If that is nil, it asks the client to repeat the request. It does not block.
func (k *Keys) Recheck(id *Identity, allowed func(Identity) *errcode.Error) *errcode.Error {
	if err := k.Lapsed(id); err != nil {
		return err
	}
	if ends, renew := k.Ends(id); !ends.IsZero() && !k.Clock.Now().Before(ends) {
		if renew.IsZero() {
			return errcode.Errorf(errcode.TokenError, "%s", errcode.TextOf(errcode.TokenExpired)) // as in AuthenticateREST
		}
		return errcode.New(errcode.TokenRevoked)
	}
	if err := k.Blocked(id.App, id.ClientID); err != nil {
		return err
	}
	switch {
	case !k.Outdated(id):
		return nil
	case allowed == nil:
		return errcode.Errorf(errcode.Busy, "the permissions of the key have changed during the request; send it again")
	}
	return allowed(k.Refreshed(*id))
}

// AllowsSomewhere reports whether at least one of the operations is allowed on some resource.
func (c Capability) AllowsSomewhere(ops OpSet) bool {
	for i := range c.rules {
		if c.rules[i].ops&ops != 0 {
			return true
		}
	}
	return false
}
