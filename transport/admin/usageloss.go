package admin

import "net/http"

// AcceptedUsageLoss is the response to POST /backup/accept-loss.
type AcceptedUsageLoss struct {
	Lost []string `json:"lost"` // the period and the name of each file
}

func (h *handler) acceptUsageLoss(w http.ResponseWriter, r *http.Request) {
	lost, err := h.AcceptUsageLoss(r.Context())
	h.report(w, r, AcceptedUsageLoss{append([]string{}, lost...)}, err)
}
