package helm

import (
	"regexp"
	"testing"
)

func TestZoneComesFromThePodLabel(t *testing.T) {
	for values, want := range map[string]string{
		"":                             `node\.zone +zone-a\b`,
		"config: {node: {zone: rack}}": `node\.zone +rack\b`,
	} {
		m := release{name: "innkeeper"}.install(t, values)
		if out := m.loads(t, "", 0); !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("with %q, want %s in:\n%s", values, want, out)
		}
	}
}
