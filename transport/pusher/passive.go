package pusher

import (
	"encoding/json"
	"strings"

	"innkeeper/transport/auth"
)

// isPassive reports whether signed user_data or channel_data marks its client as passive. The channel_data of a private channel
// need not be JSON.
func isPassive(signed string) bool {
	var fields map[string]json.RawMessage
	return strings.Contains(signed, auth.ClaimPassive) && json.Unmarshal([]byte(signed), &fields) == nil && string(fields[auth.ClaimPassive]) == "true"
}
