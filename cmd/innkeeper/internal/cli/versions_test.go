package cli

import (
	"strings"
	"testing"

	"innkeeper/cluster"
)

func TestStatusNamesTheRemedyForALowLevel(t *testing.T) {
	upgraded := []cluster.MemberStatus{{Level: 7}, {Level: 7}}
	for _, c := range []struct {
		status cluster.Status
		want   bool
	}{
		{cluster.Status{Level: 2, Members: upgraded}, true},
		{cluster.Status{Level: 7, Members: upgraded}, false},
		{cluster.Status{Level: 2, Members: upgraded, Older: []string{"stopped"}}, false},
	} {
		if got := versions(c.status); strings.Contains(got, "set cluster.feature_level: 7") != c.want {
			t.Errorf("%+v: got %q", c.status, got)
		}
	}
}
