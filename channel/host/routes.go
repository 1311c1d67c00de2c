package host

import (
	"slices"

	"innkeeper/channel/history"
	"innkeeper/channel/replication"
)

// routes is an immutable snapshot of the replicas that a term sends its publishes to. Channels read it without the partition's lock.
type routes struct {
	*history.Replicas                       // To[i] describes streams[i]
	stored            *history.Replicas     // the same followed by the disk, for persisted channels
	streams           []*replication.Stream // nil where the session is over
	catchingUp        bool                  // a replica is receiving its backlog; see term.sending
	blocked           bool                  // publishes wait for a replica whose session is over
	refuses           bool                  // too few replicas can be reached; see Config.MinReplicas
}

func newRoutes(list []replication.Route, catchingUp bool) *routes {
	r := &routes{Replicas: &history.Replicas{}, catchingUp: catchingUp}
	for _, route := range list {
		r.streams = append(r.streams, route.Stream)
		r.To = append(r.To, history.Route{Stream: route.ID, Waits: route.Waits, Gone: route.Stream == nil})
		r.refuses = r.refuses || route.Refuses
		r.blocked = r.blocked || route.Waits && route.Stream == nil
	}
	r.stored = andDisk(r.To)
	return r
}

func andDisk(to []history.Route) *history.Replicas {
	return &history.Replicas{To: append(slices.Clone(to), history.Route{Stream: history.DiskStream, Waits: true})}
}

// paced returns the routes with Paces set for replicas that catch up over a congested link. Gateways limit only unanswered publishes, so
// nothing else bounds the queue of such a link, in which the frames of all apps wait.
func (r *routes) paced() *routes {
	for i, s := range r.streams {
		if s == nil || r.To[i].Waits || !s.Congested() {
			continue
		}
		next := *r
		next.Replicas = &history.Replicas{To: slices.Clone(r.To)}
		next.To[i].Paces = true
		next.stored = andDisk(next.To)
		r = &next
	}
	return r
}

// stream returns the open stream with an id, or nil.
func (r *routes) stream(id uint64) *replication.Stream {
	if i := r.Index(id); i >= 0 {
		return r.streams[i]
	}
	return nil
}

// each calls do for every open stream. Those that publishes do not wait for come first, because a publish must be on its way to all
// replicas before it can be acknowledged.
func (r *routes) each(do func(i int, s *replication.Stream)) {
	for _, waits := range []bool{false, true} {
		for i, s := range r.streams {
			if s != nil && r.To[i].Waits == waits {
				do(i, s)
			}
		}
	}
}

// sendCursor replicates how far rules have delivered a channel.
func (r *routes) sendCursor(app, name string, cursor replication.Offset) {
	r.each(func(_ int, s *replication.Stream) { s.SendCursor(app, name, cursor) })
}
