package gatewaytest

import "testing"

func TestModesAreEchoedInTheRequestedOrder(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		for requested, want := range map[string]string{
			"presence,subscribe":                  "presence,subscribe",
			"subscribe,presence":                  "subscribe,presence",
			"SUBSCRIBE, future,publish,subscribe": "subscribe,publish",
			"future":                              "publish,subscribe,presence,presence_subscribe,annotation_publish",
		} {
			if got := c.attach("room:"+requested, map[string]string{"modes": requested}).Params["modes"]; got != want {
				t.Errorf("%q is echoed as %q, want %q", requested, got, want)
			}
		}
		limited := w.connect(format + "&key=" + limitedKey)
		defer limited.close()
		if got := limited.attach("both", map[string]string{"modes": "subscribe,presence,publish"}).Params["modes"]; got != "subscribe,publish" {
			t.Errorf("with a limited key: %q", got)
		}
	})
}
