package dispatch

import (
	"bytes"
	"strings"

	"innkeeper/transport/redact"
)

// credentialMin is the length from which a word in the headers of a rule is taken for a secret.
const credentialMin = 8

// hideHeaders removes the values of the rule's headers from the answer of a target, which may repeat them in its complaint and
// is shown in errors.
func (r *Rule) hideHeaders(answer []byte) []byte {
	for _, value := range r.Headers {
		for word := range strings.FieldsSeq(value) {
			if len(word) >= credentialMin {
				answer = bytes.ReplaceAll(answer, []byte(word), []byte(redact.Hidden))
			}
		}
	}
	return answer
}
