package history

import "innkeeper/channel/frame"

// applyEdit returns a message with the fields that a change sets. The caller appends the data of an append; fits is false if that is not
// possible.
func applyEdit(was, change *frame.Message, action frame.Action) (is frame.Message, fits bool) {
	is = *was
	is.ID, is.Edit = change.ID, nil
	if change.Name != "" {
		is.Name = change.Name
	}
	if change.Extras != nil {
		is.Extras = change.Extras
	}
	switch {
	case change.Kind == frame.NoData:
	case extends(was, change, action):
		// Binary data with an encoding is usually encrypted, and could not be decrypted in one piece.
		return is, was.Kind == change.Kind && was.Encoding == change.Encoding && (was.Kind == frame.StringData || was.Encoding == "")
	default:
		is.Kind, is.Data, is.Encoding = change.Kind, change.Data, change.Encoding
	}
	return is, true
}

// extends reports whether a change's data is appended to that of the message.
func extends(was, change *frame.Message, action frame.Action) bool {
	return action == frame.MessageAppend && change.Kind != frame.NoData && was.Kind != frame.NoData
}

// messageBytes returns what counts towards the size limit of a message.
func messageBytes(m *frame.Message) int {
	return len(m.Name) + len(m.ClientID) + len(m.Data) + len(m.Extras)
}
