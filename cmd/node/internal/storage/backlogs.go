package storage

import "innkeeper/transport/admin"

// backlogsReported bounds the size of a node's report.
const backlogsReported = 20

// LargeBacklogs returns the apps with the most undelivered messages, of those that have used more than half of their limit.
func (s *Storage) LargeBacklogs() (list []admin.Backlog) {
	large := s.Messages.LargeBacklogs()
	for _, b := range large[:min(len(large), backlogsReported)] {
		list = append(list, admin.Backlog(b))
	}
	return list
}
