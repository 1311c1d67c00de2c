package meter

import (
	"fmt"
	"testing"
)

func noneFinished(string) bool { return false }

func TestHowLongAGatewayBootIsAwaited(t *testing.T) {
	first, second := map[string]string{"g": "first"}, map[string]string{"g": "second"}
	for name, test := range map[string]struct {
		members  func(tick uint64) map[string]string
		finished bool
		lastTick uint64
	}{
		"it stops":         {func(uint64) map[string]string { return nil }, true, 1},
		"it never returns": {func(uint64) map[string]string { return nil }, false, 2 + awaitedTicks},
		"it returns":       {func(uint64) map[string]string { return second }, false, 2 + acceptedTicks},
		"it returns briefly": {func(tick uint64) map[string]string {
			return map[uint64]map[string]string{5: second}[tick]
		}, false, 2 + awaitedTicks},
	} {
		g := Gateways{}.Next(1, first, noneFinished)
		for tick := uint64(2); tick <= test.lastTick+1; tick++ {
			g = g.Next(tick, test.members(tick), func(string) bool { return test.finished })
			if g.has("first") != (tick <= test.lastTick) {
				t.Fatalf("%s: the list at tick %d is %+v", name, tick, g)
			}
		}
	}
}

// Thirty nodes are isolated one after the other. Another one then keeps rejoining, and finally keeps crashing.
func TestAwaitedGatewayBootsAreBounded(t *testing.T) {
	members := map[string]string{}
	for i := range 30 {
		members[fmt.Sprint("node", i)] = fmt.Sprint("boot", i)
	}
	g := Gateways{}.Next(1, members, noneFinished)
	for node := range members {
		delete(members, node)
		g = g.Next(1, members, noneFinished)
	}
	for i := range 100 {
		g = g.Next(1, map[string]string{"rejoining": fmt.Sprint("rejoined", i)}, noneFinished)
	}
	for i := range 30 {
		if !g.has(fmt.Sprint("boot", i)) {
			t.Fatalf("boot %d is missing from %+v", i, g)
		}
	}
	for i := range 100 {
		members = map[string]string{fmt.Sprint("crashing", i): fmt.Sprint("crashed", i)}
		g = g.Next(1, members, noneFinished)
	}
	if len(g.Boots) != 30+spareBoots+1 || !g.has("crashed98") || !g.Equal(g.Next(1, members, noneFinished)) {
		t.Errorf("the list is %+v", g)
	}
}
