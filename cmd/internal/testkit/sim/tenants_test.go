//go:build integration

package sim

import (
	"flag"
	"fmt"
	"testing"
)

var tenantSeeds = flag.Int("tenant-seeds", 2, "how many seeds TestTenants runs, from -first")

func TestTenants(t *testing.T) {
	t.Parallel()
	for i := range *tenantSeeds {
		seed := uint64(*first + i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			o, upgrade := TenantOptions(), seed%3 == 1
			o.Upgraded = upgrade
			if h, found := inBubble(t, seed, o, func(s *Sim) (*History, []Violation) { return s.Tenants(upgrade) }); len(found) > 0 {
				Report(t.Output(), seed, nil, h, found)
				t.Fail()
			}
		})
	}
}
