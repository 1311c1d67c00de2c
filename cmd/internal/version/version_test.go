package version

import (
	"flag"
	"os"
	"regexp"
	"testing"

	"innkeeper/cluster/protocol"
)

var update = flag.Bool("update", false, "write the version into the chart")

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
		{"0.8.0-dev", 8, "0.8.0"},
		{"0.9.0-dev", 9, "0.9.0"},
		{Current, protocol.LevelNewest, Current},
		{"", 0, ""},
	} {
		if got := Of(c.announced, c.level); got != c.want {
			t.Errorf("Of(%q, %d) = %q, want %q", c.announced, c.level, got, c.want)
		}
	}
}

func TestFind(t *testing.T) {
	for _, name := range []string{"0.3", "0.3.0", Releases[2].Commit} {
		if r, ok := Find(name); !ok || r.Level != 3 {
			t.Errorf("Find(%q) = %v, %v", name, r, ok)
		}
	}
	for _, name := range []string{"", "0", "-", Current} {
		if r, ok := Find(name); ok {
			t.Errorf("Find(%q) = %v", name, r)
		}
	}
}

// A feature with the level of a release would be sent to the nodes of that release, which do not know it.
func TestTableHasTheLevelOfThisSource(t *testing.T) {
	if last := rows[len(rows)-1]; last.Level != protocol.LevelNewest || last.Commit != "-" {
		t.Errorf("the last row of releases.txt is %v; want the level %d and the commit -", last, protocol.LevelNewest)
	}
}

func TestChartHasTheVersion(t *testing.T) {
	const path = "../../../packaging/helm/innkeeper/Chart.yaml"
	chart, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	want := regexp.MustCompile(`(?m)^(version|appVersion): \S+`).ReplaceAllString(string(chart), "$1: "+Current)
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(chart) != want {
		t.Errorf("Chart.yaml does not have the version %s; run scripts/generate", Current)
	}
}
