package rest

import (
	"mime"
	"net/http"
	"strconv"
	"strings"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/internal/cors"
	"innkeeper/transport/limits/exchange"
)

// replyFormat chooses the format of the reply: what Accept names with the greatest weight, the first of equals; if it
// names neither format, the format parameter; else JSON.
func replyFormat(accept []string, param string) wire.Format {
	if len(accept) == 1 {
		if f, ok := mediaFormat(accept[0]); ok {
			return f
		}
	}
	best, found := 0.0, false
	format := wire.JSON
	for item := range strings.FieldsFuncSeq(strings.Join(accept, ","), func(r rune) bool { return r == ',' }) {
		media, params, err := mime.ParseMediaType(item)
		if err != nil {
			continue
		}
		f, ok := mediaFormat(media)
		weight := 1.0
		if q, set := params["q"]; set {
			weight, err = strconv.ParseFloat(q, 64)
			ok = ok && err == nil
		}
		if ok && weight > best {
			best, format, found = weight, f, true
		}
	}
	if !found {
		format, _ = wire.ParseFormat(param)
	}
	return format
}

// mediaType returns the type of a Content-Type without its parameters. The usual values need no parsing.
func mediaType(contentType string) (string, error) {
	if _, ok := mediaFormat(contentType); ok {
		return contentType, nil
	}
	media, _, err := mime.ParseMediaType(contentType)
	return media, err
}

func mediaFormat(media string) (f wire.Format, ok bool) {
	switch media {
	case "application/json", "text/json":
		return wire.JSON, true
	case "application/x-msgpack", "application/msgpack", "application/vnd.msgpack":
		return wire.MsgPack, true
	}
	return wire.JSON, false
}

// bodyFormat returns the format that a request declares. A form or plain text counts as JSON, because curl and fetch send those types by
// default, and Ably documents them for token requests.
func bodyFormat(contentType string) (wire.Format, *errcode.Error) {
	if contentType == "" {
		return wire.JSON, nil
	}
	media, err := mediaType(contentType)
	if f, ok := mediaFormat(media); ok && err == nil {
		return f, nil
	}
	if media == mediaForm || media == "text/plain" {
		return wire.JSON, nil
	}
	return 0, errcode.Errorf(errcode.BadHeader, "Content-Type %q is not supported: use application/json or application/x-msgpack", contentType)
}

// reply writes a body that is in the reply's format. The content type has no charset: clients compare it literally.
func (c *call) reply(status int, body []byte) {
	head := c.w.Header()
	if status < 300 {
		shaped, err := c.shaped(body)
		if err != nil {
			c.fail(err)
			return
		}
		body = shaped
	}
	if c.wrapped {
		if status >= http.StatusBadRequest && c.grant.handler == nil {
			exchange.Exempt(c.r.Context()) // a refusal, although its status will be 200
		}
		status, body = http.StatusOK, wire.AppendEnvelope(nil, c.format, status, body, envelopeHeaders(head), relations(head))
	}
	head.Set("Content-Type", c.format.ContentType())
	head.Set("Content-Length", strconv.Itoa(len(body)))
	head.Set("Cache-Control", "no-store")
	if c.cfg.ServerID != "" {
		head.Set("X-Ably-Serverid", c.cfg.ServerID) // in canonical form, which Set need not convert
	}
	c.w.WriteHeader(status)
	if c.r.Method != http.MethodHead {
		c.w.Write(body) // a client that has gone needs no answer
	}
}

// envelopeHeaders are those of a reply that mean something to a client that cannot read headers.
func envelopeHeaders(head http.Header) map[string]string {
	out := map[string]string{}
	for _, name := range []string{"Link", "X-Ably-Errorcode", "X-Ably-Errormessage"} {
		if values := head.Values(name); len(values) > 0 {
			out[name] = strings.Join(values, ", ")
		}
	}
	return out
}

// fail answers with an error, in the headers as well as in the body. Pages always get it as JSON: the SDK that runs in
// browsers reads no msgpack there, and would not know a token error from any other.
func (c *call) fail(err *errcode.Error) {
	c.failWith(err, func(f wire.Format) []byte { return wire.AppendErrorBody(nil, f, err) })
}

// failWith does the same with a body that says more.
func (c *call) failWith(err *errcode.Error, body func(wire.Format) []byte) {
	if c.r.Header.Get("Origin") != "" {
		c.format = wire.JSON
	}
	c.handler.failed.Add(1)
	head := c.w.Header()
	head.Set("X-Ably-Errorcode", strconv.Itoa(err.Code))
	head.Set("X-Ably-Errormessage", headerText(err.Message))
	if (err.StatusCode == http.StatusTooManyRequests || err.Code == errcode.Busy) && head.Get("Retry-After") == "" {
		head.Set("Retry-After", "1") // limits are per second, and queues are shorter
	}
	if err.StatusCode == http.StatusUnauthorized {
		c.challenge(err.Code)
	}
	c.reply(err.StatusCode, body(c.format))
}

// Fail answers a request with an error, for handlers that stand beside this one.
func (h *Handler) Fail(w http.ResponseWriter, r *http.Request, err *errcode.Error) {
	if cors.Serve(w, r) {
		return
	}
	format := replyFormat(r.Header.Values("Accept"), r.URL.Query().Get("format"))
	(&call{handler: h, cfg: &h.cfg, w: w, r: r, format: format}).fail(err)
}

// headerText is text as a header can hold it: short, printable, ASCII.
func headerText(s string) string {
	const bytesMax = 512
	s = s[:min(len(s), bytesMax)]
	return strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, s)
}

// backendError turns an error of the Backend into what the client hears. Causes of internal errors go to the log.
func (c *call) backendError(op string, err error) *errcode.Error {
	info := errcode.From(err)
	if info.Code == errcode.Internal {
		c.cfg.Logger.Error("rest: "+op+" failed", "path", c.r.URL.Path, "err", err)
	}
	return info
}
