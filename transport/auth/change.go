package auth

import (
	"innkeeper/channel/annotations"
	"innkeeper/channel/frame"
	"innkeeper/transport/errcode"
)

// Change fills in and checks who changes a message, and says whether it has to be their own. A concrete identity signs
// with its id and with no other (40012); Wildcard may sign as anybody. The capability names the operation for any message
// or for own ones (40160), which only a client with an id can have (40166).
func (i Identity) Change(m *frame.Message, resource string) (ownOnly bool, err *errcode.Error) {
	e := m.Edit
	switch {
	case e.By == "" && i.Concrete():
		e.By = i.ClientID
	case e.By == Wildcard:
		return false, errcode.Errorf(errcode.BadClientID, "version.clientId %q is the wildcard client ID and cannot change a message", e.By)
	case e.By == "" || e.By == i.ClientID:
	case i.ClientID == Wildcard:
		if err := CheckClientID(e.By); err != nil {
			return false, err
		}
	default:
		return false, errcode.Errorf(errcode.BadClientID, "version.clientId %.100q does not match the publisher's", e.By)
	}
	own, all := MessageUpdateOwn, MessageUpdateAny
	if e.Action == frame.MessageDelete {
		own, all = MessageDeleteOwn, MessageDeleteAny
	}
	switch {
	case i.Capability.Allows(resource, all):
		return false, nil
	case !i.Capability.Allows(resource, own):
		return false, Denied(own, resource)
	case e.By == "":
		return false, errcode.New(errcode.NeedsOwner)
	}
	return true, nil
}

// ClaimAnnotations is Claim for annotations: those that count clients need one (40161).
func (i Identity) ClaimAnnotations(messages []frame.Message) *errcode.Error {
	if err := i.Claim(messages); err != nil {
		return err
	}
	for n := range messages {
		if m := &messages[n]; m.ClientID == "" && annotations.NeedsClient(m.Edit.Type) {
			return errcode.Errorf(errcode.NeedsIdentity, "an annotation of type %.100q counts clients: give it a clientId, or send the header X-Ably-ClientId (base64)", m.Edit.Type)
		}
	}
	return nil
}
