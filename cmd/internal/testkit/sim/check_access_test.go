package sim

import (
	"testing"
	"time"
)

func TestCheckAccess(t *testing.T) {
	began := time.Now()
	at := func(seconds int) time.Time { return began.Add(RevocationBound + time.Duration(seconds)*time.Second) }
	key, sibling, former, foreign := Grant{"a", 2, "key"}, Grant{"a", 2, "other"}, Grant{"a", 1, "key"}, Grant{"b", 2, "key"}
	denials := []Denial{{Grant: key, From: began, Until: at(10)}, {Grant: former, From: began}}
	for name, c := range map[string]struct {
		use  Use
		want int
	}{
		"begun within the bound":    {Use{Grant: key, From: at(0), Until: at(5)}, 0},
		"begun after the bound":     {Use{Grant: key, From: at(1), Until: at(5)}, 1},
		"ended after the reversal":  {Use{Grant: key, From: at(1), Until: at(11)}, 0},
		"never reversed":            {Use{Grant: former, From: at(100), Until: at(100)}, 1},
		"another key of the app":    {Use{Grant: sibling, From: at(1), Until: at(5), Author: &key}, 0},
		"data of an earlier app":    {Use{Grant: sibling, Author: &former}, 1},
		"data of a later app":       {Use{Grant: former, Author: &key}, 1},
		"data of an app of another": {Use{Grant: sibling, Author: &foreign}, 1},
	} {
		if found := CheckAccess(&Access{denials, []Use{c.use, c.use}}); len(found) != c.want {
			t.Errorf("%s: found %v, want %d violations", name, found, c.want)
		}
	}
}
