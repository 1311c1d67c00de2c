package cli

import "testing"

func TestASmallMeanIsNotShownAsZero(t *testing.T) {
	for value, want := range map[float64]string{0: "0.0", 0.00123: "0.0012", 0.04: "0.040", 0.12: "0.1", 18.26: "18.3"} {
		if got := formatEntry("channels.mean", value); got != want {
			t.Errorf("%v is shown as %s, want %s", value, got, want)
		}
	}
}
