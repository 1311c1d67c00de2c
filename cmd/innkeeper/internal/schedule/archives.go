package schedule

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"time"
)

const timeFormat = "20060102T150405Z"

var archiveName = regexp.MustCompile(`^innkeeper-(\d{8}T\d{6}Z)-(.+?)(\.incomplete)?\.backup$`)

// archive is a file that a schedule has written. Its name holds all of these facts, and names sort by time.
type archive struct {
	cluster    string
	taken      time.Time
	incomplete bool
}

func (a archive) name() string {
	suffix := ""
	if a.incomplete {
		suffix = ".incomplete"
	}
	return fmt.Sprintf("innkeeper-%s-%s%s.backup", a.taken.UTC().Format(timeFormat), url.QueryEscape(a.cluster), suffix)
}

// archivesOf returns the archives of one cluster, newest first. It leaves out those from the future, so that a clock that was once ahead
// neither postpones backups nor displaces new ones.
func archivesOf(cluster string, names []string, now time.Time) (list []archive) {
	for _, name := range names {
		match := archiveName.FindStringSubmatch(name)
		if match == nil || match[2] != url.QueryEscape(cluster) {
			continue
		}
		if taken, err := time.Parse(timeFormat, match[1]); err == nil && !taken.After(now) {
			list = append(list, archive{cluster, taken, match[3] != ""})
		}
	}
	slices.SortFunc(list, func(a, b archive) int { return b.taken.Compare(a.taken) })
	return list
}

// expired returns the archives to delete. The newest complete one always stays, because it has the files that the later ones lack.
func expired(newestFirst []archive, keep int) (list []archive) {
	complete := slices.IndexFunc(newestFirst, func(a archive) bool { return !a.incomplete })
	for i, a := range newestFirst {
		if i >= keep && i != complete {
			list = append(list, a)
		}
	}
	return list
}
