package ably

import (
	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
)

// MessagesDraft converts the decoded messages of a realtime or REST publish, which may be an edit. tooMany means that the decoder
// dropped some.
func MessagesDraft(channel string, in []wire.Message, tooMany bool) gateway.Draft {
	d := gateway.Draft{Kind: gateway.KindMessages, Publish: &frame.Publish{Name: channel}}
	if wire.Changes(in) {
		d.Kind = gateway.KindEdit
	}
	if tooMany {
		d.Invalid = errTooMany("messages")
	} else {
		d.Publish.Messages, d.Publish.ID, d.Invalid = wire.Canonical(in)
	}
	return d
}

// AnnotationsDraft is MessagesDraft for annotations.
func AnnotationsDraft(channel string, in []wire.Message, tooMany bool) gateway.Draft {
	d := gateway.Draft{Kind: gateway.KindAnnotations, Publish: &frame.Publish{Name: channel}}
	if tooMany {
		d.Invalid = errTooMany("annotations")
	} else {
		d.Publish.Messages, d.Publish.ID, d.Invalid = wire.CanonicalAnnotations(in)
	}
	return d
}

func errTooMany(what string) *errcode.Error {
	return errcode.Errorf(errcode.TooManyMessages, "too many %s in one publish: the limit is %d", what, wire.MaxMessages)
}
