package admin

import (
	"fmt"
	"log/slog"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// metrics answers GET /metrics. A metric that cannot be exported is left out and logged: the others, and the alerts on them, are
// needed most while something is wrong.
func (h *handler) metrics(w http.ResponseWriter, r *http.Request) {
	var g prometheus.Gatherer
	switch apps := r.URL.Query().Get("apps"); strings.ToLower(apps) {
	case "", "all":
		g = h.Gatherer
	case "active":
		g = h.Active()
	default:
		refuse(w, http.StatusBadRequest, "parameter apps is %.40q; it must be all or active", apps)
		return
	}
	promhttp.HandlerFor(g, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, ErrorLog: scrapeLog{h.Logger}}).ServeHTTP(w, r)
}

// scrapeLog takes the errors of promhttp.
type scrapeLog struct{ *slog.Logger }

// Println implements promhttp.Logger.
func (l scrapeLog) Println(v ...any) { l.Warn("metrics are incomplete", "err", fmt.Sprint(v...)) }
