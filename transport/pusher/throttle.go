package pusher

import (
	"innkeeper/transport/auth"
	"innkeeper/transport/gateway"
)

// throttle applies the limit on wrong credentials to the signature of a subscription or a sign-in, whose check had the result err. These
// have an allowance of their own, so that clients cannot use up that of the HTTP API.
func (h *handler) throttle(c *gateway.Conn, app *App, given string, err error) *auth.Throttled {
	secret := app.Secret
	if app.PreviousSecret != "" && auth.Guessable(app.PreviousSecret) { // the signature may be a guess at either
		secret = app.PreviousSecret
	}
	return h.dialect.Gateway.Config().Auth.Judge(auth.Attempt{
		Remote: c.RemoteAddr(), Name: "pusher client " + h.app.ID, Given: given, Signed: true, Valid: err == nil, Secret: secret,
	})
}
