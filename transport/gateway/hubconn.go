package gateway

import (
	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway/dialect"
	"innkeeper/transport/gateway/internal/hub"
	"innkeeper/transport/ws"
)

// hubConn implements hub.Connection. It is a type of its own to keep these methods out of the API of Conn. Those for the debug console
// are in console.go.
type hubConn Conn

func (h *hubConn) conn() *Conn { return (*Conn)(h) }

func (h *hubConn) Overflowed() {
	h.conn().disconnect(dialect.CloseOverflow, errTooSlow(h.g.cfg.OutboxBytes))
}

func (h *hubConn) WriteFailed() { h.conn().Close(dialect.Closure{Reason: dialect.CloseGone}) }

func (h *hubConn) Identity() *auth.Identity { return h.identity.Load() }

func (h *hubConn) Describe() (clientID, remote string) {
	clientID, _ = h.g.users.describe(h.conn())
	return clientID, h.link.remoteAddr()
}

func (h *hubConn) Users() []string { return h.g.users.of(h.conn()) }

func (h *hubConn) HasUser(clientID string) bool {
	return h.Identity().ClientID == clientID || h.g.users.index.has(h.conn(), clientID)
}

func (h *hubConn) Replaces() uint64 {
	if h.inherited == nil {
		return 0
	}
	return h.inherited.replaces
}

func (h *hubConn) Disconnect(reason dialect.CloseReason, err *errcode.Error) {
	h.conn().disconnect(reason, err)
}

func (h *hubConn) AttachmentFailed() { h.attachments.hasFailures.Store(true) }

func (h *hubConn) GatherAttached(m dialect.Attached) bool { return h.conn().gathering().add(m) }

func (h *hubConn) GatherDetached(d dialect.Detached) bool { return h.conn().gathering().fail(d) }

func (h *hubConn) Resolve(slot hub.Slot, r dialect.Result) bool {
	return h.window.get().resolve(slot, r)
}

func (h *hubConn) SendResults(b *ws.Batch, scratch []dialect.Result) []dialect.Result {
	return h.conn().sendResults(b, scratch)
}

func (h *hubConn) BeginWait() <-chan struct{} { return h.window.beginWait() }
