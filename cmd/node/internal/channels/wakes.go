package channels

import (
	"slices"
	"strings"

	"innkeeper/channel/frame"
	"innkeeper/raftstore"
	"innkeeper/raftstore/workers"
)

// wakes implements host.Wakes with the partition log.
type wakes struct{ *raftstore.WorkerLog }

func (w wakes) SleepingGroups(app, name string, epoch uint64, p *frame.Publish) (groups []string) {
	for _, rule := range w.WakeRules(app) {
		asks := strings.HasPrefix(name, rule.Prefix) && hasQuestion(p, rule)
		if asks && !w.Awake(app, rule.Group, name, epoch) {
			groups = append(groups, rule.Group)
		}
	}
	return groups
}

func hasQuestion(p *frame.Publish, rule workers.WakeRule) bool {
	for i := range p.Messages {
		if m := &p.Messages[i]; p.Receipt.Offers(rule.Group, m) && slices.Contains(rule.Names, m.Name) {
			return true
		}
	}
	return false
}
