package rest

import (
	"bytes"
	"encoding/json"
	"net/url"
	"strings"
	"unicode/utf8"

	"innkeeper/actor/std/bom"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// plain reads the message of a publish with enveloped=false: the body is its data; its other fields are headers or parameters.
// It is for webhooks of other services, whose bodies are as they are.
func (c publishAPI) plain(app string) (wire.Message, *errcode.Error) {
	field := func(header, param string) string {
		if v := c.r.Header.Get(header); v != "" {
			return v
		}
		return c.query.Get(param)
	}
	m := wire.Message{
		ID: field("X-Ably-MessageId", "messageId"), Name: field("X-Ably-Name", "name"),
		ConnectionKey: field("X-Ably-ConnectionKey", "connectionKey"), Encoding: field("X-Ably-Encoding", "encoding"),
	}
	if c.r.Header.Get("X-Ably-ClientId") == "" { // which says who publishes
		m.ClientID = c.query.Get("clientId")
	}
	if err := checkText(&m); err != nil {
		return m, err
	}
	var err *errcode.Error
	if m.Data, err = c.publishBody(app, c.cfg.MaxBodyBytes); err != nil {
		return m, err
	}
	return m, setShape(&m, c.r.Header.Get("Content-Type"))
}

// checkText refuses fields that are not UTF-8, as headers and escaped parameters may be.
func checkText(m *wire.Message) *errcode.Error {
	for what, text := range map[string]string{
		"message id": m.ID, "name": m.Name, "connectionKey": m.ConnectionKey, "encoding": m.Encoding, "clientId": m.ClientID,
	} {
		if !utf8.ValidString(text) {
			return errcode.Errorf(errcode.BadParamValue, "the %s %.100q is not valid UTF-8", what, text)
		}
	}
	return nil
}

// setShape decides by the content type whether the data of a message is text, JSON or binary.
func setShape(m *wire.Message, contentType string) *errcode.Error {
	media, _ := mediaType(contentType)
	switch {
	case !isJSON(media) && !isText(media):
		m.Shape = wire.ShapeBinary
		return nil
	case !utf8.Valid(m.Data):
		return errcode.Errorf(errcode.BadBody, "the body is not valid UTF-8, which Content-Type %q requires; send binary data as application/octet-stream", contentType)
	case isJSON(media) && m.Encoding == "":
		if !json.Valid(m.Data) {
			return errcode.Errorf(errcode.BadBody, "the body is not valid JSON, which Content-Type %q requires; send other text as text/plain", contentType)
		}
		m.Encoding = "json"
	}
	m.Shape = wire.ShapeString
	return nil
}

func isJSON(media string) bool {
	return media == "application/json" || media == "text/json" || strings.HasSuffix(media, "+json")
}

// isText says whether bodies of a media type are text. Those without one are taken for text.
func isText(media string) bool {
	switch media {
	case "", mediaForm, "application/xml", "application/javascript", "application/yaml":
		return true
	}
	return strings.HasPrefix(media, "text/") || strings.HasSuffix(media, "+xml") || strings.HasSuffix(media, "+yaml")
}

const mediaForm = "application/x-www-form-urlencoded"

// isForm reports whether a publish is a form. curl -d declares the same type for JSON, so only the first character tells them apart.
func isForm(contentType string, body []byte) bool {
	media, _ := mediaType(contentType)
	if media != mediaForm {
		return false
	}
	text := bytes.TrimSpace(bom.Strip(body))
	return len(text) == 0 || text[0] != '{' && text[0] != '['
}

// fromForm is a message whose fields are those of a form.
func fromForm(body []byte) (m wire.Message, err *errcode.Error) {
	form, bad := url.ParseQuery(string(body))
	if bad != nil {
		return m, errcode.Errorf(errcode.BadBody, "invalid form data: %v", bad)
	}
	known := map[string]*string{
		"id": &m.ID, "name": &m.Name, "clientId": &m.ClientID, "connectionKey": &m.ConnectionKey, "encoding": &m.Encoding,
	}
	for key, values := range form {
		field := known[key]
		switch {
		case len(values) > 1:
			return m, errcode.Errorf(errcode.BadBody, "form field %.100q appears %d times; send it once", key, len(values))
		case key == "data":
			m.Data, m.Shape = []byte(values[0]), wire.ShapeString
		case field != nil:
			*field = values[0]
		default:
			return m, errcode.Errorf(errcode.BadBody, "form field %.100q is not a message field; send JSON, or use enveloped=false to publish the whole form as data", key)
		}
	}
	if !utf8.Valid(m.Data) {
		return m, errcode.Errorf(errcode.BadBody, "the data is not valid UTF-8; send binary data as base64 with the encoding base64")
	}
	return m, checkText(&m)
}
