package control

import (
	"encoding/json"
	"log/slog"
	"net/http"
)

// Answer writes the result of an operation that reads, for a handler that serves it outside the control API.
func Answer(w http.ResponseWriter, answer any, err error) {
	if slow, ok := answer.(Slow); ok {
		w, answer, err = slow.await(w)
	}
	(&handler{logger: slog.New(slog.DiscardHandler)}).answer(w, answer, err)
}

func (h *handler) answer(w http.ResponseWriter, answer any, err error) {
	if err != nil {
		h.fail(w, err)
		return
	}
	switch a := answer.(type) {
	case Download:
		h.send(w, a)
	case created:
		Reply(w, http.StatusCreated, a.body)
	case noContent:
		w.WriteHeader(http.StatusNoContent)
	default:
		Reply(w, http.StatusOK, answer)
	}
}

// SetBody replaces the body of the request with a result of Map that the caller has changed.
func (r *Request) SetBody(body map[string]any) (err error) {
	r.body, err = json.Marshal(body)
	return err
}
