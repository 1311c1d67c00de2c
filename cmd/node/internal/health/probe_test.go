package health

import (
	"testing"
	"time"

	"innkeeper/transport/admin"
)

func TestProbeStaysReadyDuringHandovers(t *testing.T) {
	serving := func(open, owned int) admin.Readiness {
		return admin.Readiness{LeaseHeld: true, Leader: "n1", Open: open, Partitions: owned}
	}
	var p probe
	var now time.Time
	for _, step := range []struct {
		name  string
		after time.Duration
		facts admin.Readiness
		ready bool
	}{
		{"no lease", 0, admin.Readiness{}, false},
		{"first partitions are closed", 0, serving(0, 4), false},
		{"ready", 0, serving(4, 4), true},
		{"a batch arrives", time.Hour, serving(4, 8), true},
		{"the next batch arrives", 14 * time.Second, serving(8, 12), true},
		{"it is still closed", 14 * time.Second, serving(8, 12), true},
		{"it is stuck", time.Second, serving(8, 12), false},
		{"progress is not enough after that", 0, serving(9, 12), false},
		{"ready again", 0, serving(12, 12), true},
		{"the leader changes", 0, admin.Readiness{LeaseHeld: true}, true},
		{"the lease is lost", 0, admin.Readiness{}, false},
		{"ready once more", 0, serving(12, 12), true},
		{"stopping", 0, admin.Readiness{LeaseHeld: true, Leader: "n1", Stopping: true}, false},

		{"first in order", 0, admin.Readiness{Ordered: true}, true},
		{"the others arrive", 30 * time.Second, admin.Readiness{}, true},
		{"the new cluster settles", 0, admin.Readiness{LeaseHeld: true, Leader: "n1", Unsettled: "it is new"}, true},
		{"its partitions are closed", 0, serving(0, 4), true},
		{"the cluster has formed", 0, serving(4, 4), true},
		{"a later failure shows at once", 0, admin.Readiness{}, false},
		{"the quorum stays away", 0, admin.Readiness{Ordered: true}, true},
		{"it returns, but no cluster forms", formingGrace, admin.Readiness{}, false},
		{"waiting again", 0, admin.Readiness{Ordered: true}, true},
		{"its disk fails", 0, admin.Readiness{Disk: "the disk is full"}, false},
		{"waiting once more", 0, admin.Readiness{Ordered: true}, true},
		{"stopped while waiting", 0, admin.Readiness{Stopping: true}, false},
	} {
		now = now.Add(step.after + 1)
		if r := p.smooth(now, step.facts); (r.Ready() || r.Handover || r.Ordered) != step.ready {
			t.Errorf("%s: got %+v, want ready %v", step.name, r, step.ready)
		}
	}
}
