package admin

import "net/http"

// Sample is what the whole cluster had open and did at one moment. Rates are per second.
type Sample struct {
	TimeMs      int64   `json:"time_ms"`
	Channels    int64   `json:"channels_open"`
	Connections int64   `json:"connections"`
	MessagesIn  float64 `json:"messages_in"`
	MessagesOut float64 `json:"messages_out"`
}

// recent answers GET /recent.
func (h *live) recent(w http.ResponseWriter, _ *http.Request) {
	samples := []Sample{}
	if h.Recent != nil {
		samples = append(samples, h.Recent()...)
	}
	respond(w, map[string]any{"samples": samples})
}
