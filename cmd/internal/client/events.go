package client

import (
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// Cause says why a connection or an attachment is over.
type Cause uint8

// The causes.
const (
	ByClient     Cause = iota // the client detached, closed or let its socket go
	ByConnection              // the socket ended, or was silent for too long
	ByDismissal               // the server sent DISCONNECTED, CLOSED or ERROR for the connection
	ByServer                  // the server sent DETACHED unasked; the client attaches again
	ByRefusal                 // the server sent ERROR for the channel; the client tries again later
)

// Events receives what happens to a Client. Its methods are called with the client's lock held. Embed Ignore to implement
// only some of them.
type Events interface {
	Connected(pm *wire.ProtocolMessage, resumed bool)           // before anything is sent on the connection
	Disconnected(cause Cause, reason string)                    // after Released for its channels
	Attaching(ch *Channel)                                      // before the first ATTACH on a connection
	Attached(ch *Channel, pm *wire.ProtocolMessage, again bool) // before ch.Serial changes; again: it was attached
	Released(ch *Channel, cause Cause, reason string)           // it was attaching or attached
	Received(ch *Channel, pm *wire.ProtocolMessage)             // a MESSAGE
	Answered(p *Publish, serials []string, err *errcode.Error)  // ACK or, with an error, NACK
	Vanished(ch *Channel, m *frame.Member, at time.Time)        // a member is gone without having left; see presence.go
	Failed(format string, args ...any)                          // what a correct server never does, or refuses only when asked for it
}

// Ignore implements Events by doing nothing.
type Ignore struct{}

// Connected implements Events.
func (Ignore) Connected(*wire.ProtocolMessage, bool) {}

// Disconnected implements Events.
func (Ignore) Disconnected(Cause, string) {}

// Attaching implements Events.
func (Ignore) Attaching(*Channel) {}

// Attached implements Events.
func (Ignore) Attached(*Channel, *wire.ProtocolMessage, bool) {}

// Released implements Events.
func (Ignore) Released(*Channel, Cause, string) {}

// Received implements Events.
func (Ignore) Received(*Channel, *wire.ProtocolMessage) {}

// Answered implements Events.
func (Ignore) Answered(*Publish, []string, *errcode.Error) {}

// Vanished implements Events.
func (Ignore) Vanished(*Channel, *frame.Member, time.Time) {}

// Failed implements Events.
func (Ignore) Failed(string, ...any) {}
