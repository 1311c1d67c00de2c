package auth

import "strings"

const (
	// UnguessableLength is the length of the secrets that Pusher and Reverb generate. In hexadecimal, it is 80 bits.
	UnguessableLength = 20
	// minDistinct excludes repetitions such as "abababab", and practically no random secret.
	minDistinct = 6
)

// withoutPlaceholders removes the words that placeholders and handwritten secrets consist of.
var withoutPlaceholders = strings.NewReplacer("secret", "", "password", "", "token", "", "change", "", "example", "", "innkeeper", "", "whsec_", "")

// Guessable reports whether a secret is too short or too simple to withstand unlimited attempts.
func Guessable(secret string) bool {
	rest := withoutPlaceholders.Replace(strings.ToLower(secret))
	distinct := map[rune]bool{}
	for _, r := range rest {
		distinct[r] = true
		if len(distinct) == minDistinct {
			return len(rest) < UnguessableLength
		}
	}
	return true
}
