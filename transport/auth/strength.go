package auth

import (
	"slices"
	"strings"
)

const (
	// UnguessableLength is the length of the secrets that Pusher and Reverb generate. In hexadecimal, it is 80 bits.
	UnguessableLength = 20
	// minDistinct excludes repetitions such as "abababab", and practically no random secret.
	minDistinct = 6
	// minRun is the length from which consecutive characters, such as "1234567", are no coincidence.
	minRun = 7
	// minWords is the number of words from which a secret is a phrase.
	minWords = 3
)

// withoutPlaceholders removes the words that placeholders and handwritten secrets consist of.
var withoutPlaceholders = strings.NewReplacer("secret", "", "password", "", "token", "", "change", "", "example", "", "innkeeper", "", "whsec_", "")

// Guessable reports whether a secret is too short or too simple to withstand unlimited attempts.
func Guessable(secret string) bool {
	if isPhrase(secret) {
		return true
	}
	rest := withoutRuns(withoutPlaceholders.Replace(strings.ToLower(secret)))
	distinct := map[rune]bool{}
	for _, r := range rest {
		distinct[r] = true
		if len(distinct) == minDistinct {
			return len(rest) < UnguessableLength
		}
	}
	return true
}

// isPhrase reports whether a secret consists of words and numbers with separators, as the placeholders in tutorials do.
func isPhrase(secret string) bool {
	words := strings.FieldsFunc(secret, func(r rune) bool { return strings.ContainsRune("-_. ", r) })
	return len(words) >= minWords && !slices.ContainsFunc(words, func(word string) bool { return !isWord(word) })
}

// isWord is true for a number, and for letters in lower, upper or title case.
func isWord(text string) bool {
	const lower, upper = "abcdefghijklmnopqrstuvwxyz", "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	only := func(text, set string) bool { return strings.Trim(text, set) == "" }
	return only(text, "0123456789") || only(text, upper) || only(text[:1], lower+upper) && only(text[1:], lower)
}

// withoutRuns shortens each long run of consecutive characters to its first one.
func withoutRuns(text string) string {
	var rest strings.Builder
	for text != "" {
		n := 1
		for n < len(text) && text[n] == text[n-1]+1 {
			n++
		}
		if n >= minRun {
			rest.WriteByte(text[0])
		} else {
			rest.WriteString(text[:n])
		}
		text = text[n:]
	}
	return rest.String()
}
