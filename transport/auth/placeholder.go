package auth

import (
	"regexp"
	"strings"
)

// placeholderForm matches a text that has nothing but the words of sample configurations, separators and short numbers.
var placeholderForm = regexp.MustCompile(`^(?:[\W_]|\d{1,6}(?:[\W_]|$)|` +
	`secret|password|passwd|pass|token|key|change|replace|me|this|it|example|sample|placeholder|default|dummy|test|demo|dev|local|todo|` +
	`my|your|some|the|here|super|very|top|app|api|admin|root|cluster|hmac|jwt|client|xxx+|` +
	`innkeeper|centrifugo|pusher|soketi|reverb|sockudo|ably)+$`)

// Placeholder reports whether a secret is of the kind that sample configurations contain, such as app-secret or changeme. Such a
// secret is among the first guesses, so limits on attempts do not protect it. Every placeholder is Guessable.
func Placeholder(secret string) bool {
	return Guessable(secret) && placeholderForm.MatchString(strings.ToLower(secret))
}
