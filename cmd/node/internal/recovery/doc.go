// Package recovery holds what a node knows about backups and restores.
//
//   - copy.go marks a restored cluster as a copy, and tells the dialer.
//   - schedule.go records when backups are due, and when one last succeeded.
//   - usage.go moves past usage from a backup into files.
//   - destinations.go lists the hosts that the apps in a backup contact.
package recovery

// Table is the table of the partition log for the mark and the schedule.
const Table = "recovery"

const (
	keyCopy     = "copy"
	keySchedule = "schedule"
)
