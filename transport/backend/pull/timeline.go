package pull

import (
	"net/http"
	"net/url"

	"innkeeper/channel/event"
	"innkeeper/transport/errcode"
)

// timelineHeader has the current timeline in the response that begins a stream.
const timelineHeader = "X-Innkeeper-Timeline"

// timeline returns the ID of the current timeline. Call it after reading a position, so that the timeline includes that position.
func (h *Handler) timeline() string { return h.source.Timelines().Current() }

// endedTimeline tells a receiver which of its events the log still has.
type endedTimeline struct {
	ID   string `json:"id"`
	Last uint64 `json:"last"`
}

func endedTimelines(all event.Timelines) (ended []endedTimeline) {
	for _, t := range all[:len(all)-1] {
		ended = append(ended, endedTimeline(t))
	}
	return ended
}

// reach waits until this node has a reader's position. If the request names a timeline, it refuses a position that the log has lost.
func (h *Handler) reach(r *http.Request, seq uint64) error {
	timeline := r.URL.Query().Get("timeline")
	if timeline == "" {
		return h.catchUp(r.Context(), seq)
	}
	known := func() bool {
		last, err := h.newest()
		return err == nil && seq <= last && h.source.Timelines().Includes(timeline, seq)
	}
	if known() {
		return nil
	}
	// This node may only be behind the one that the reader has used before.
	if err := h.fresh(r.Context(), url.Values{}, levelLeader); err != nil || known() {
		return err
	}
	return errcode.Errorf(errcode.StalePage,
		"the event log does not include seq %d of timeline %.40q, so the cluster may have returned to an earlier state; read /occupied again without that parameter", seq, timeline)
}
