package control

import (
	"encoding/json"
	"log/slog"
	"net/http"
)

// Answer writes the result of an operation that reads, for a handler that serves it outside the control API.
func Answer(w http.ResponseWriter, answer any, err error) {
	h := &handler{Config: Config{Logger: slog.New(slog.DiscardHandler)}}
	if slow, ok := answer.(Slow); ok {
		w, answer, err = slow.await(w)
	}
	if err != nil {
		h.fail(w, err)
	} else if file, ok := answer.(Download); ok {
		h.send(w, file)
	} else {
		reply(w, http.StatusOK, answer)
	}
}

// SetBody replaces the body of the request with a result of Map that the caller has changed.
func (r *Request) SetBody(body map[string]any) (err error) {
	r.body, err = json.Marshal(body)
	return err
}
