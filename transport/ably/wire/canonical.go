package wire

import (
	"bytes"
	"encoding/base64"
	"strings"

	"innkeeper/channel/frame"
	"innkeeper/transport/errcode"
)

// Longest texts of a message that the size limit does not count.
const (
	idBytesMax       = 1024
	encodingBytesMax = 256
)

// Canonical turns the messages of one publish into what channels keep, or says why the publish as a whole is refused.
// Data in base64 is decoded; an object or array becomes JSON text with the encoding "json", which some SDKs leave to the
// server; ids are checked and taken apart: idBase is what they have in common, "" when the messages
// bear none. A message whose id is <idBase>:<index> has an empty ID afterwards. A message that changes another has an Edit and
// is alone.
//
// Identity is not looked at: clientId is checked by the caller, connectionId is dropped. The data of the result is that
// of in, where it needed no decoding.
func Canonical(in []Message) (messages []frame.Message, idBase string, err *errcode.Error) {
	if err := checkCount(in, "message"); err != nil {
		return nil, "", err
	}
	messages = make([]frame.Message, len(in))
	for i := range in {
		if err := canonicalMessage(&messages[i], &in[i]); err != nil {
			return nil, "", at(err, i, len(in))
		}
		if in[i].changes() {
			if err := change(&messages[i], &in[i], len(in) == 1); err != nil {
				return nil, "", at(err, i, len(in))
			}
		}
	}
	idBase, err = splitIDs(messages)
	if err != nil {
		return nil, "", err
	}
	return messages, idBase, nil
}

// checkCount refuses a publish with no messages or too many.
func checkCount(in []Message, what string) *errcode.Error {
	switch {
	case len(in) == 0:
		return errcode.Errorf(errcode.BadPublish, "a publish needs at least one %s", what)
	case len(in) > MaxMessages:
		return errcode.Errorf(errcode.TooManyMessages, "too many %ss in one publish: %d, the limit is %d", what, len(in), MaxMessages)
	}
	return nil
}

// at says which message of several an error is about.
func at(err *errcode.Error, i, n int) *errcode.Error {
	if n == 1 {
		return err
	}
	e := *err
	e.Message = "message " + strings.TrimPrefix(frame.MessageID("", i), ":") + ": " + e.Message
	return &e
}

func canonicalMessage(out *frame.Message, in *Message) *errcode.Error {
	switch {
	case in.Err != nil:
		return in.Err
	case in.Action != MessageCreate && !in.changes():
		return errcode.Errorf(errcode.BadParamValue, "clients cannot publish a message with action %d", in.Action)
	case len(in.ID) > idBytesMax:
		return errcode.Errorf(errcode.BadMessageID, "the message id is longer than %d bytes", idBytesMax)
	case len(in.Encoding) > encodingBytesMax:
		return errcode.Errorf(errcode.BadData, "the encoding is longer than %d bytes", encodingBytesMax)
	}
	*out = frame.Message{ID: in.ID, Name: in.Name, ClientID: in.ClientID, Encoding: in.Encoding, Extras: frame.WithoutDelta(in.Extras)}
	return canonicalData(out, in)
}

func canonicalData(out *frame.Message, in *Message) *errcode.Error {
	switch in.Shape {
	case ShapeNone:
		return nil
	case ShapeString:
		out.Kind, out.Data = frame.StringData, in.Data
	case ShapeBinary:
		out.Kind, out.Data = frame.BinaryData, in.Data
	case ShapeJSON:
		if in.Encoding != "" && in.Encoding != "json" {
			return errcode.Errorf(errcode.BadData, "data is an object or an array, so its encoding can only be json, got %.100q", in.Encoding)
		}
		out.Kind, out.Data, out.Encoding = frame.StringData, in.Data, "json"
		return nil
	default:
		return errcode.Errorf(errcode.BadData, "data must be a string, binary, an object or an array, got %.40s", in.Data)
	}
	rest, ok := outermostBase64(in.Encoding)
	if !ok {
		return nil
	}
	decoded, ok := decodeBase64(in.Data)
	if !ok {
		return errcode.Errorf(errcode.BadData, "the encoding is %q, but data is not base64", in.Encoding)
	}
	out.Kind, out.Data, out.Encoding = frame.BinaryData, decoded, rest
	return nil
}

// outermostBase64 strips the step base64 from the end of an encoding; ok says whether it stood there.
func outermostBase64(encoding string) (rest string, ok bool) {
	if encoding == "base64" {
		return "", true
	}
	return strings.CutSuffix(encoding, "/base64")
}

// decodeBase64 takes the standard alphabet with or without padding. Line breaks mean nothing: ably-ruby writes one after every 60
// characters and at the end.
func decodeBase64(text []byte) ([]byte, bool) {
	enc := base64.RawStdEncoding
	if bytes.HasSuffix(bytes.TrimRight(text, "\r\n"), []byte("=")) {
		enc = base64.StdEncoding
	}
	out := make([]byte, enc.DecodedLen(len(text)))
	n, err := enc.Decode(out, text)
	return out[:n], err == nil
}

// splitIDs checks the ids of one publish. A single message may bear any; several bear none, or all of them
// <base>:<index> in order.
func splitIDs(messages []frame.Message) (base string, err *errcode.Error) {
	first := messages[0].ID
	base, indexed := strings.CutSuffix(first, ":0")
	if base == "" {
		base, indexed = first, false
	}
	if len(messages) == 1 {
		if indexed {
			messages[0].ID = ""
		}
		return base, nil
	}
	for i := range messages {
		switch id := messages[i].ID; {
		case first == "" && id == "":
		case !indexed || id != frame.MessageID(base, i):
			return "", errcode.Errorf(errcode.BadMessageID,
				"invalid message id %q of message %d: several messages in one publish need ids of the form <base>:0, <base>:1, …", id, i)
		}
		messages[i].ID = ""
	}
	return base, nil
}
