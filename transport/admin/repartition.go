package admin

import (
	"net/http"
	"strconv"
)

// Partitioning is how the ring is cut and how far its partitions are open, as one node has heard from their owners.
type Partitioning struct {
	Partitions int    `json:"partitions"`
	Open       int    `json:"open"`   // served by their owner
	Before     int    `json:"before"` // partitions before the last change; 0: it never changed
	Since      uint64 `json:"epoch"`  // that the last change gave to all partitions
}

func (h *handler) partitioning(w http.ResponseWriter, _ *http.Request) { respond(w, h.Partitioning()) }

// repartition answers POST /cluster/repartition?partitions=N with what is to become of it.
func (h *handler) repartition(w http.ResponseWriter, r *http.Request) {
	text := r.URL.Query().Get("partitions")
	n, err := strconv.Atoi(text)
	if err != nil {
		refuse(w, http.StatusBadRequest, "parameter partitions is %.100q; it must be a whole number", text)
		return
	}
	err = h.Repartition(r.Context(), n)
	h.report(w, r, h.Partitioning(), err)
}
