package frame

import "strings"

// NumericIDExtras are the extras of a member whose client ID was given as a number, and is to be reported as one.
const NumericIDExtras = `{"privileged":{"numericClientId":true}}`

// numericSuffix follows such an ID in the partition log. It cannot occur in UTF-8.
const numericSuffix = "\xff"

// HasNumericID reports whether the member has NumericIDExtras.
func (m *Member) HasNumericID() bool { return string(m.Extras) == NumericIDExtras }

// LoggedUser returns the user under which the partition log records the member.
func (m *Member) LoggedUser() string {
	if m.HasNumericID() {
		return m.ClientID + numericSuffix
	}
	return m.ClientID
}

// SplitLoggedUser returns the client ID of a user in the partition log, and whether it was given as a number.
func SplitLoggedUser(user string) (clientID string, numeric bool) {
	return strings.CutSuffix(user, numericSuffix)
}
