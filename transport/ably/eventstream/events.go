package eventstream

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

const (
	// heldMost is how many bytes may wait for the last channel to be attached before the stream begins without it.
	heldMost = 1 << 20
	// EventSources reconnect after a random time in this range, so that those of a dead node do not all come at once.
	reconnectLeast, reconnectMost = 500, 2500 // ms
)

// frame is what a stream reads of a frame from the gateway.
type frame struct {
	Action            wire.Action
	Channel           string
	ChannelSerial     string
	ConnectionID      string
	ConnectionDetails struct{ ConnectionKey string }
	Error             *errcode.Error
	Messages          []json.RawMessage
	Presence          []json.RawMessage
}

// stream writes the events of one client.
type stream struct {
	request *request
	w       http.ResponseWriter
	refuse  func(*errcode.Error) // answers with an error instead of a stream
	control *http.ResponseController
	socket  *socket

	mu        sync.Mutex // guards the rest
	index     map[string]int
	attached  []bool
	attaching int      // channels whose ATTACHED has not come
	held      [][]byte // frames that came before the stream began
	heldBytes int
	at        position
	skip      partial // of the publish that was cut off when the client's last stream ended
	moved     bool    // at differs from the last id sent
	open      bool    // the response has begun
	over      bool    // nothing more is written
	buf       []byte
}

func newStream(q *request, w http.ResponseWriter) *stream {
	s := &stream{
		request: q, w: w, control: http.NewResponseController(w), index: make(map[string]int, len(q.channels)),
		attached: make([]bool, len(q.channels)), attaching: len(q.channels), skip: q.from.part,
	}
	s.at.places = make([]place, len(q.channels))
	copy(s.at.places, q.from.places)
	for i := range q.channels {
		s.index[q.channels[i].attach.Channel] = i
		s.at.places[i].tag = tag(q.channels[i].channel)
	}
	return s
}

// write takes whole frames of the gateway and writes the events that they make. ping is the payload of the last ping, nil when
// there was none.
func (s *stream) write(frames []byte) (ping []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(frames) > 0 && !s.over {
		var op byte
		var payload []byte
		if op, payload, frames, err = nextFrame(frames); err != nil {
			return nil, err
		}
		switch op {
		case opPing:
			ping = append([]byte{}, payload...)
			s.keepalive()
		case opText:
			if err := s.frame(payload); err != nil {
				return nil, err
			}
		}
	}
	return ping, s.flush()
}

// flush sends what was laid out.
func (s *stream) flush() error {
	if len(s.buf) == 0 {
		return nil
	}
	_, err := s.w.Write(s.buf)
	if s.buf = s.buf[:0]; cap(s.buf) > 64<<10 {
		s.buf = nil
	}
	if err != nil {
		return err
	}
	return s.control.Flush()
}

// frame takes one frame of the gateway.
func (s *stream) frame(payload []byte) error {
	var f frame
	if err := json.Unmarshal(payload, &f); err != nil {
		return fmt.Errorf("eventstream: a frame of the gateway: %w", err)
	}
	switch f.Action {
	case wire.ActionConnected:
		s.at.key = f.ConnectionDetails.ConnectionKey
		for i := range s.request.channels {
			s.socket.send(opText, wire.AppendAttach(nil, wire.JSON, &s.request.channels[i].attach))
		}
	case wire.ActionAttached, wire.ActionMessage, wire.ActionPresence:
		i, known := s.index[f.Channel]
		if !known {
			return nil
		}
		if !s.open {
			return s.prepare(i, &f, payload)
		}
		s.take(i, &f)
	case wire.ActionDisconnected, wire.ActionDetached:
		s.end(f.Error, true)
	case wire.ActionError:
		s.end(f.Error, false)
	}
	return nil
}

// prepare takes a frame before the stream has begun, which it does when all channels are attached: only then can ids name
// the positions in all of them, and a refusal be the response's status. Until then events are held back.
func (s *stream) prepare(i int, f *frame, payload []byte) error {
	first := f.Action == wire.ActionAttached && !s.attached[i]
	if first {
		s.attached[i] = true
		s.attaching--
		s.at.places[i].at = parseStamp(f.ChannelSerial)
	}
	if !first || f.Error != nil {
		s.held = append(s.held, bytes.Clone(payload))
		s.heldBytes += len(payload)
	}
	if s.attaching > 0 && s.heldBytes <= heldMost {
		return nil
	}
	s.begin()
	held := s.held
	s.held = nil
	for _, payload := range held {
		if s.over {
			break
		}
		if err := s.frame(payload); err != nil {
			return err
		}
	}
	return nil
}

// begin sends the head of the response.
func (s *stream) begin() {
	s.open = true
	s.request.head(s.w.Header())
	s.w.WriteHeader(http.StatusOK)
	if s.request.sse {
		s.buf = fmt.Appendf(s.buf, "retry: %d\n", reconnectLeast+rand.IntN(reconnectMost-reconnectLeast))
		s.moved = true
	}
	s.keepalive()
	if s.request.lost != "" {
		s.event("error", errorJSON(errcode.Errorf(errcode.PositionExpired,
			"%.100q is not the id of an event of this server; messages may have been missed", s.request.lost)), "")
	}
}

// head sets the headers of the response. Caches and compressing or buffering proxies would hold events back.
func (q *request) head(h http.Header) {
	h.Set("Content-Type", "application/x-ndjson")
	if q.sse {
		h.Set("Content-Type", "text/event-stream")
	}
	h.Set("Cache-Control", "no-store, no-transform")
	h.Set("X-Accel-Buffering", "no")
}

// take makes events of a frame.
func (s *stream) take(i int, f *frame) {
	if f.Action == wire.ActionAttached {
		s.at.places[i].at, s.moved = parseStamp(f.ChannelSerial), true
		if f.Error != nil {
			s.event("error", errorJSON(f.Error), "")
		}
		return
	}
	kind, items := "message", f.Messages
	if f.Action == wire.ActionPresence {
		kind, items = "presence", f.Presence
	}
	at, sent := parseStamp(f.ChannelSerial), 0
	if at == 0 { // no position in the channel, such as occupancy events
		for _, item := range items {
			s.event(kind, s.data(i, f, item), "")
		}
		return
	}
	if s.skip.sent > 0 && s.skip.channel == i && at >= s.skip.at {
		if at == s.skip.at {
			sent = min(s.skip.sent, len(items))
		}
		s.skip = partial{}
	}
	for ; sent < len(items)-1; sent++ {
		s.event(kind, s.data(i, f, items[sent]), s.id(partial{i, at, sent + 1}))
	}
	s.at.places[i].at, s.moved = at, true
	if sent < len(items) {
		s.event(kind, s.data(i, f, items[sent]), s.id(s.skip))
		s.moved = false
	}
}

// id is the client's position as text.
func (s *stream) id(part partial) string {
	s.at.part = part
	return s.at.String()
}

// data is what an event has of a message or member, as JSON.
func (s *stream) data(i int, f *frame, item json.RawMessage) json.RawMessage {
	if s.request.bare {
		var m struct{ Data json.RawMessage }
		json.Unmarshal(item, &m) // it is part of a frame that could be read
		return m.Data
	}
	out := append([]byte(`{"channel":`), quote(s.request.channels[i].channel)...)
	if f.ConnectionID != "" && f.Action == wire.ActionMessage {
		out = append(append(out, `,"connectionId":`...), quote(f.ConnectionID)...)
	}
	if rest := item[1:]; rest[0] != '}' {
		out = append(out, ',')
	}
	return append(out, item[1:]...)
}

// event lays out one event. data is JSON, nil for none.
func (s *stream) event(kind string, data json.RawMessage, id string) {
	if !s.request.sse {
		s.buf = append(s.buf, '{')
		if id != "" {
			s.buf = append(append(append(s.buf, `"id":`...), quote(id)...), ',')
		}
		s.buf = append(append(append(s.buf, `"event":"`...), kind...), '"')
		if data != nil {
			s.buf = append(append(s.buf, `,"data":`...), data...)
		}
		s.buf = append(s.buf, "}\n"...)
		return
	}
	if id != "" {
		s.buf = append(append(append(s.buf, "id: "...), id...), '\n')
	}
	s.buf = append(append(append(s.buf, "event: "...), kind...), '\n')
	text := string(data)
	if s.request.bare && kind != "error" && data != nil {
		json.Unmarshal(data, &text) // payloads that are no text stay JSON
	}
	for line := range strings.SplitSeq(lines.Replace(text), "\n") {
		s.buf = append(append(append(s.buf, "data: "...), line...), '\n')
	}
	s.buf = append(s.buf, '\n')
}

// lines has one kind of line break: an event has no other within its data.
var lines = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// keepalive shows the client, and proxies between, that the stream lives. An SSE client learns its position as well where
// that moved without an event.
func (s *stream) keepalive() {
	switch {
	case !s.open:
		return
	case !s.request.sse && s.request.heartbeats:
		s.event("heartbeat", nil, "")
		return
	case !s.request.sse:
		s.buf = append(s.buf, '\n')
		return
	case s.moved:
		s.buf = append(append(append(s.buf, "id: "...), s.id(s.skip)...), '\n')
		s.moved = false
	}
	if s.request.heartbeats {
		s.event("heartbeat", nil, "")
		return
	}
	s.buf = append(s.buf, ":keepalive\n\n"...)
}

// end tells the client why the stream ends, if it has not ended yet. With again the client may reconnect at once.
func (s *stream) end(err *errcode.Error, again bool) {
	if s.over {
		return
	}
	if err == nil {
		err = errcode.New(errcode.Disconnected)
	}
	if !s.open {
		// An EventSource gives up for good when the status is not 200, and its page does not learn why.
		if s.request.sse && (again || s.request.again && errcode.IsTokenError(err.Code)) {
			s.begin()
		} else {
			if again && err.StatusCode < 500 && err.StatusCode != http.StatusTooManyRequests && err.StatusCode != http.StatusUnauthorized {
				err = err.WithStatus(http.StatusServiceUnavailable)
			}
			s.refuse(err)
		}
	}
	if s.open {
		s.event("error", errorJSON(err), "")
	}
	s.over = true
	s.socket.hangUp()
}

func errorJSON(err *errcode.Error) json.RawMessage {
	body := wire.AppendErrorBody(nil, wire.JSON, err)
	return body[len(`{"error":`) : len(body)-1]
}

// quote is a text as JSON.
func quote(text string) []byte {
	b, _ := json.Marshal(text) // texts always can be
	return b
}
