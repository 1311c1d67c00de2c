package diagnosis

import (
	"fmt"
	"strings"
	"time"

	"innkeeper/transport/admin"
)

// RecoveryFacts describe the backups of a cluster, and whether it is a copy of another one.
type RecoveryFacts struct {
	IsCopy bool

	BackupEvery time.Duration // 0 without a schedule
	// WithoutBackup is the age of the newest backup or, if there is none, of the schedule.
	WithoutBackup time.Duration
}

func (a *assessment) recovery() {
	r := a.Recovery
	if r.IsCopy {
		a.add(restoredCopy, admin.Problem{
			Summary: "this cluster is a copy", Detail: "its rules, hooks, outboxes and other outgoing connections are blocked",
			Remedy: "list the hosts that it may contact in outbound.allow_in_copy",
		})
	}
	if r.BackupEvery > 0 && r.WithoutBackup/2 > r.BackupEvery {
		a.add(backupOverdue, admin.Problem{
			Summary: fmt.Sprintf("no scheduled backup has succeeded for %v", r.WithoutBackup.Round(time.Second)), Detail: fmt.Sprintf("one is due every %v", r.BackupEvery),
			Remedy: "see the log of innkeeper backup --every, or if you have ended the schedule, run: innkeeper backup --forget-schedule",
		})
	}
	for _, m := range a.Summary.Members {
		if m.Figures != nil && m.Figures.LostUsageFiles > 0 {
			a.add(usageDamaged, admin.Problem{
				Node: m.Node, Summary: fmt.Sprintf("%s has no intact copy of %d of its usage files", a.node(m.Node), m.Figures.LostUsageFiles),
				Detail: "reports and backups lack " + strings.Join(m.Figures.LostUsage, ", "),
				Remedy: "start the nodes that are down, or take the files from an older backup (docs/operate/backups.md); if none has them, run: innkeeper backup --accept-loss",
			})
		}
	}
}
