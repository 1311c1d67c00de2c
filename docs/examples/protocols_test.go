//go:build integration

package examples

import "testing"

// TestProtocols runs the examples one after the other, because the first one installs the packages of both.
func TestProtocols(t *testing.T) {
	if testing.Short() {
		t.Skip("installs packages")
	}
	t.Parallel()
	for protocol, channel := range map[string]string{"pusher": "clock", "centrifugo": "clock:berlin"} {
		t.Run(protocol, func(t *testing.T) {
			e := run(t, "npm", "protocols", protocol)
			e.until("started " + channel)
			e.until("stopped " + channel) // the client leaves only after three messages
		})
	}
}
