// Package console is the debug console: a live feed of what the clients, backends and rules of one app do on all nodes.
//
// Components report to their node's [Hub], after checking [Hub.Watched]. The node that serves a viewer runs a [Server], which polls
// the hubs of all nodes. A poll starts or renews a watch, so a watch ends by itself when the viewer or its node disappears. Each hub
// filters and samples its own entries, and never waits for a viewer.
//
// Components record an entry where they answer a request, and never where they deliver a message. Polling delays entries by up to 250 ms,
// or longer with more than 50 nodes or a silent one, but pushing them would need flow control and the detection of dead viewers. A
// metachannel would put the feed on one owner and under the app's limits, and would fail when channels do.
package console

import (
	"encoding/base64"
	"strings"
	"unicode/utf8"
)

// Type is the operation that an entry describes.
type Type string

// The types of entries.
const (
	Connect     Type = "connect"
	Disconnect  Type = "disconnect"
	Subscribe   Type = "subscribe"
	Unsubscribe Type = "unsubscribe"
	Presence    Type = "presence"
	Publish     Type = "publish"
	Request     Type = "request" // any other command of a client, or a call of an HTTP API; reported only if it is refused or causes a warning
	State       Type = "state"   // an event of the partition log
	Rule        Type = "rule"    // a rule's request to its target

	// Refusal is not the type of any entry. In a filter, it selects the failed entries of every type.
	Refusal Type = "refusal"
)

// Types lists what a filter accepts.
var Types = []Type{Refusal, Connect, Disconnect, Subscribe, Unsubscribe, Presence, Publish, Request, State, Rule}

const (
	maxText = 1024 // bytes of one field
	maxData = 2048 // bytes of a payload
	// entryOverhead approximates the size of an Entry without its text.
	entryOverhead = 320
)

// Entry is one line of the feed. It must not contain credentials.
type Entry struct {
	TimeMs   int64  `json:"time_ms"`
	Node     string `json:"node,omitempty"`
	Type     Type   `json:"type"`
	Protocol string `json:"protocol,omitempty"`
	Summary  string `json:"summary,omitempty"`

	Channel       string `json:"channel,omitempty"`        // as the protocol names it
	NativeChannel string `json:"native_channel,omitempty"` // Innkeeper's name, if it differs
	User          string `json:"user,omitempty"`
	Connection    string `json:"connection,omitempty"`
	SocketID      string `json:"socket_id,omitempty"` // the protocol's name for the connection, if it differs
	Remote        string `json:"remote,omitempty"`
	SDK           string `json:"sdk,omitempty"`

	Failed     bool   `json:"failed,omitempty"`
	Code       int    `json:"code,omitempty"`
	Cause      string `json:"cause,omitempty"`
	Remedy     string `json:"remedy,omitempty"`
	UnknownApp bool   `json:"unknown_app,omitempty"` // the request identified no app, so the viewers of every app see it

	Data      string `json:"data,omitempty"`
	DataBytes int    `json:"data_bytes,omitempty"` // of the whole payload
	Base64    bool   `json:"base64,omitempty"`
	Truncated bool   `json:"truncated,omitempty"`

	// Payload becomes Data if the entry is sampled. It is not retained.
	Payload []byte `json:"-"`
}

func (e *Entry) texts() [12]*string {
	return [...]*string{
		&e.Node, &e.Protocol, &e.Summary, &e.Channel, &e.NativeChannel, &e.User, &e.Connection, &e.SocketID, &e.Remote, &e.SDK, &e.Cause, &e.Remedy,
	}
}

// detached returns a copy of bounded size that shares no memory with a client's request.
func (e *Entry) detached() Entry {
	c := *e
	if c.NativeChannel == c.Channel {
		c.NativeChannel = ""
	}
	if c.UnknownApp {
		c.Cause = maskQuoted(c.Cause)
	}
	for _, text := range c.texts() {
		if len(*text) > maxText {
			*text = strings.ToValidUTF8((*text)[:maxText], "") + "…"
		} else {
			*text = strings.Clone(*text)
		}
	}
	shown := c.Payload[:min(len(c.Payload), maxData)]
	c.DataBytes, c.Truncated, c.Payload = len(c.Payload), len(shown) < len(c.Payload), nil
	text := shown
	for c.Truncated && len(shown)-len(text) < utf8.UTFMax-1 && !utf8.Valid(text) { // the cut may have split a character
		text = text[:len(text)-1]
	}
	if c.Base64 = !utf8.Valid(text); c.Base64 {
		c.Data = base64.StdEncoding.EncodeToString(shown)
	} else {
		c.Data = string(text)
	}
	return c
}

func (e *Entry) size() int {
	n := entryOverhead + len(e.Data)
	for _, text := range e.texts() {
		n += len(*text)
	}
	return n
}
