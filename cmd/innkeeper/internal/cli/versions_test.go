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

func TestStatusListsVersionsByNumber(t *testing.T) {
	members := []cluster.MemberStatus{
		{Level: 10, Version: "0.10.10"}, {Level: 10, Version: "0.10.0-dev"}, {Level: 10, Version: "v0.10.2"}, {Level: 9, Version: "0.9.0"},
	}
	const want = "0.9.0 on 1, 0.10.0-dev on 1, v0.10.2 on 1, 0.10.10 on 1 "
	if got := versions(cluster.Status{Level: 1, Members: members}); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
