package admin

import (
	"net/http"

	"innkeeper/transport/pusher/names"
)

// Sample is what the whole cluster had open and did at one moment. Rates are per second.
type Sample struct {
	TimeMs      int64   `json:"time_ms"`
	Channels    int64   `json:"channels_open"`
	Connections int64   `json:"connections"`
	MessagesIn  float64 `json:"messages_in"`
	MessagesOut float64 `json:"messages_out"`
}

// recent answers GET /recent.
func (h *live) recent(w http.ResponseWriter, r *http.Request) {
	if q := r.URL.Query(); q.Get("app") != "" {
		respond(w, map[string]any{"events": h.recentEvents(q.Get("app"), q.Get("channel"))})
		return
	}
	samples := []Sample{}
	if h.Recent != nil {
		samples = append(samples, h.Recent()...)
	}
	respond(w, map[string]any{"samples": samples})
}

// recentEvents reads name as a Pusher name if no Innkeeper channel of that name has events.
func (h *live) recentEvents(app, name string) []LiveEvent {
	events := h.AppEvents(app, name, liveBacklog)
	pusher, err := names.Parse(name)
	if len(events) > 0 || err != nil {
		return events
	}
	return h.AppEvents(app, pusher.Channel, liveBacklog)
}
