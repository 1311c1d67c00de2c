package applied

import (
	"fmt"
	"testing"

	"innkeeper/cluster/protocol"
)

// A release upgrades the nodes and changes their file. It is rolled back to version 0.9, and then deployed again.
func TestReleaseIsRepeatedAfterADowngrade(t *testing.T) {
	for _, nodes := range [][]string{{"a"}, {"a", "b", "c"}} {
		t.Run(fmt.Sprint(len(nodes), " nodes"), func(t *testing.T) {
			withFounders(t, "old", nodes, func(f *fleet) {
				f.gate.SetOlder(int(protocol.Level9))
				f.deploy("new", nodes...)
				f.want("new")

				upgraded := *f.disks["a"]
				f.deploy("old", nodes...)
				f.want("old")

				for _, id := range nodes {
					f.stop(id)
					f.disks[id] = new(upgraded) // version 0.9 has not updated the record
					f.start(id, "new")
				}
				f.want("new")
			})
		})
	}
}

func TestOldDiskIsRecognizedOnceTheLevelHasRisen(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.gate.SetOlder(int(protocol.Level9))
		f.start("c", "old")
		f.gate.SetOlder(0)
		f.settle()
		snapshot := *f.disks["c"]

		f.start("c", "new")
		f.stop("c")
		f.disks["c"] = &snapshot
		f.start("c", "old")
		f.wait()
		f.want("new")
	})
}
