package definition

import "innkeeper/transport/auth"

// NeverResumed is the ResumedMs of a message or presence rule that was created disabled, and has been changed but not enabled since.
const NeverResumed = -1

// NeverRan reports whether a message or presence rule has been disabled since its creation. No messages wait for such a rule.
func NeverRan(r *auth.Rule) bool {
	return r.Disabled && (r.ModifiedMs == 0 || r.ResumedMs == NeverResumed)
}
