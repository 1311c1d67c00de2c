package certs

import (
	"strings"
	"testing"
)

func TestBlocksThatWouldBeSkippedAreReported(t *testing.T) {
	const block = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	for prefix, skipped := range map[string]bool{"": false, "# ": false, "\ufeff": true, "  ": true, "\t": true} {
		err := CheckPEM("chain.pem", []byte(block+prefix+block))
		if (err != nil) != skipped || skipped && !strings.Contains(err.Error(), "chain.pem: line 4 ") {
			t.Errorf("with %q before the second block: %v", prefix, err)
		}
	}
}
