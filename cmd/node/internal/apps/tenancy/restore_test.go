package tenancy

import (
	"testing"
	"time"

	"innkeeper/cluster/tables"
)

func TestOnlyTheFileOfTheBackupClaimsUnownedMessages(t *testing.T) {
	for name, c := range map[string]struct {
		record, then, now string
		served            bool
	}{
		"the same file":      {"", "1", "1", true},
		"another file":       {"", "1", "2", false},
		"unknown files":      {"", "", "", false},
		"a reused ID":        {`{"removals":1}`, "1", "1", false},
		"a recorded account": {`{"state":"configured","account":"other"}`, "1", "1", false},
	} {
		var rows []tables.Row
		if c.record != "" {
			rows = []tables.Row{{Key: "shop", Value: []byte(c.record)}}
		}
		puts, _ := Restored(rows, nil, []string{"shop"}, c.then, time.Now())
		r, err := decode(tables.Row{Value: puts[0].Value})
		if err != nil || r.Withholds(Claim{Account: "acme", File: c.now}) == c.served {
			t.Errorf("%s: the record is %+v, %v", name, r, err)
		}
	}
}
