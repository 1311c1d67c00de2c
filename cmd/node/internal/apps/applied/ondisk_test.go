package applied

import (
	"fmt"
	"testing"
)

// A release upgraded the nodes to 0.10 and changed their file. It was rolled back to 0.9, and is now deployed again with this version.
func TestReleaseIsRepeatedAfterADowngrade(t *testing.T) {
	for _, nodes := range [][]string{{"a"}, {"a", "b", "c"}} {
		t.Run(fmt.Sprint(len(nodes), " nodes"), func(t *testing.T) {
			withFounders(t, "old", nodes, func(f *fleet) {
				f.deploy("new", nodes...)
				f.want("new")

				upgraded := memoryDisk{[]byte(`{"digest":"new"}`)} // as 0.10 wrote it below its own level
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

func TestOldDiskIsRecognizedAfterAnUpgrade(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.stop("c")
		f.disks["c"] = &memoryDisk{[]byte(`{"digest":"old"}`)}
		f.start("c", "old")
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
