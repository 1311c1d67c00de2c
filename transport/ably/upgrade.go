package ably

import (
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/gateway"
)

// upgradeHandler serves a transport that was opened with the parameter upgrade. ably-js 1.2 connects with long polling, and then opens
// better transports in parallel. When its publishes are acknowledged, it sends ACTIVATE on one of them, and attaches its channels again.
type upgradeHandler struct {
	*handler
	login *gateway.Login // nil once the transport is active
}

// upgrading makes an accepted login wait for ACTIVATE, if it names a connection to upgrade.
func upgrading(h *handler, login *gateway.Login, connectionKey string) gateway.Handler {
	if connectionKey == "" || login.Err != nil {
		return h
	}
	login.ResumeKey, login.Standby = connectionKey, true
	return &upgradeHandler{h, login}
}

// Receive implements gateway.Handler. Any other use of the transport activates it too, because a client whose first transport has
// failed in the meantime sends no ACTIVATE.
func (u *upgradeHandler) Receive(c *gateway.Conn, message []byte) {
	if login := u.login; login != nil {
		if pm, err := wire.Decode(u.format, message); err == nil && pm.Action != wire.ActionDisconnect {
			u.login = nil
			if !c.Login(login) {
				return
			}
		}
	}
	u.handler.Receive(c, message)
}
