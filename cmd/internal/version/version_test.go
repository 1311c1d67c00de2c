package version

import (
	"os"
	"strings"
	"testing"
)

func TestOf(t *testing.T) {
	for _, c := range []struct {
		announced string
		level     int
		want      string
	}{
		{"", 1, "0.1.0"},
		{"development", 2, "0.2.0"},
		{"v0.0.0-20261226000000-9f16e503abcd", 3, "0.3.0"},
		{"0.0.0-dev.20261229000000.gb1188d1c0000", 4, "0.4.0"},
		{"1.2.3", 4, "1.2.3"},
		{"0.5.0-dev", 5, "0.5.0"},
		{"0.6.0-dev", 6, "0.6.0"},
		{"0.7.0-dev", 7, "0.7.0"},
		{"0.8.0-dev", 8, "0.8.0-dev"},
		{"", 0, ""},
	} {
		if got := Of(c.announced, c.level); got != c.want {
			t.Errorf("Of(%q, %d) = %q, want %q", c.announced, c.level, got, c.want)
		}
	}
}

func TestOtherFilesNameTheVersion(t *testing.T) {
	for file, want := range map[string]string{
		"packaging/helm/innkeeper/Chart.yaml": "\nversion: " + Current + "\nappVersion: " + Current + "\n",
		"docs/operate/upgrading.md":           "\n| " + Current[:strings.LastIndex(Current, ".")] + " |",
	} {
		if text, err := os.ReadFile("../../../" + file); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s does not contain %q (%v)", file, want, err)
		}
	}
}
