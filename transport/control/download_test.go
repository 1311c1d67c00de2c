package control

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestAFailedDownloadNeverLooksComplete(t *testing.T) {
	h := &handler{logger: slog.New(slog.DiscardHandler)}
	for _, c := range []struct {
		bytes   int
		err     error
		status  int
		aborted bool
	}{
		{0, nil, http.StatusOK, false},
		{3 * downloadBuffer, nil, http.StatusOK, false},
		{100, Conflict("unavailable"), http.StatusConflict, false},
		{3 * downloadBuffer, Conflict("unavailable"), http.StatusOK, true},
	} {
		w, aborted := httptest.NewRecorder(), false
		func() {
			defer func() { aborted = recover() == http.ErrAbortHandler }()
			h.send(w, Download{Name: "app.jsonl", Stream: func(to io.Writer) error {
				to.Write(make([]byte, c.bytes))
				return c.err
			}})
		}()
		attached := w.Header().Get("Content-Disposition") != ""
		if w.Code != c.status || aborted != c.aborted || attached != (c.status == http.StatusOK) || c.err == nil && w.Body.Len() != c.bytes {
			t.Errorf("%+v: status %d, aborted %v, attachment %v, %d bytes", c, w.Code, aborted, attached, w.Body.Len())
		}
	}
}
