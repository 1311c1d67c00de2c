package ably

import (
	"bytes"
	"time"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/gateway"
)

const (
	// attachPatience is how long a presence change waits for its ATTACH. SDKs send that immediately, but over comet it needs another request.
	attachPatience = 5 * time.Second
	// maxHeldBytes bounds the held requests of a connection, each of which costs heldOverhead in addition to its frame.
	maxHeldBytes = 256 << 10
	heldOverhead = 64
)

// heldRequests begin with a presence change that has arrived before the ATTACH of its channel. On a new transport, after an upgrade or a
// reconnect, ably-js 1.2 first sends what it has queued, and only then attaches its channels again. Later requests wait for that
// change, because owners need increasing msgSerials. At either limit above, all are served, and presence without an attachment is refused.
type heldRequests struct {
	queue []heldRequest
	bytes int
	timer *time.Timer
}

type heldRequest struct {
	message []byte
	awaits  string // the channel whose ATTACH it needs, or ""
}

// hold queues a request if it has to wait, and reports whether it did. pm is the decoded message.
func (h *handler) hold(c *gateway.Conn, pm *wire.ProtocolMessage, message []byte) bool {
	var awaits string
	if h.returning && pm.Action == wire.ActionPresence {
		if _, attached := c.Attachment(pm.Channel); !attached {
			awaits = pm.Channel
		}
	}
	held := h.held()
	if held == nil && awaits == "" {
		return false
	}
	if held == nil {
		held = h.startHolding(c)
	}
	held.queue = append(held.queue, heldRequest{bytes.Clone(message), awaits})
	held.bytes += len(message) + heldOverhead
	if held.bytes > maxHeldBytes {
		h.releaseAll(c)
	}
	return true
}

// held returns the held requests, or nil.
func (h *handler) held() *heldRequests {
	if h.requests == nil {
		return nil
	}
	return h.requests.held
}

func (h *handler) startHolding(c *gateway.Conn) *heldRequests {
	held := &heldRequests{}
	held.timer = time.AfterFunc(attachPatience, func() {
		c.DoLater(func() {
			if h.held() == held {
				h.releaseAll(c)
			}
		})
	})
	h.needRequests().held = held
	return held
}

// stopAwaiting notes the ATTACH or DETACH of a channel, and serves the held requests if none of them awaits another channel.
func (h *handler) stopAwaiting(c *gateway.Conn, channel string) {
	held := h.held()
	if held == nil {
		return
	}
	waiting := false
	for i := range held.queue {
		r := &held.queue[i]
		if r.awaits == channel {
			r.awaits = ""
		}
		waiting = waiting || r.awaits != ""
	}
	if !waiting {
		h.releaseAll(c)
	}
}

// releaseAll serves the held requests in order.
func (h *handler) releaseAll(c *gateway.Conn) {
	held := h.held()
	if held == nil {
		return
	}
	held.timer.Stop()
	h.requests.held = nil
	for _, r := range held.queue {
		if pm, err := wire.Decode(h.format, r.message); err == nil { // Receive has decoded it before
			h.publish(c, pm)
		}
	}
}
