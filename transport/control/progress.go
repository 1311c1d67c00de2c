package control

import (
	"fmt"
	"net/http"
	"sync"
	"time"
)

// progressEvery is the interval between the progress lines of a Slow answer.
const progressEvery = time.Second

// Slow is the answer of an operation that reports its progress. If Run takes longer than a second, the response has status 200, and lines
// such as {"progress":42} precede the result or the error. They also keep proxies from closing an idle connection.
type Slow struct {
	Run func() (any, error)
	// Percent is called concurrently with Run.
	Percent func() int
}

// await returns the result of a Slow answer, and the writer for the rest of the response.
func (s Slow) await(w http.ResponseWriter) (http.ResponseWriter, any, error) {
	out, done := &progressWriter{ResponseWriter: w}, make(chan struct{})
	var reporting sync.WaitGroup
	defer reporting.Wait()
	defer close(done)
	reporting.Go(func() {
		tick := time.NewTicker(progressEvery)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				out.report(s.Percent())
			case <-done:
				return
			}
		}
	})
	answer, err := s.Run()
	return out, answer, err
}

// progressWriter ignores the status of a response that has already begun.
type progressWriter struct {
	http.ResponseWriter
	begun bool
}

func (w *progressWriter) report(percent int) {
	if !w.begun {
		w.begun = true
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Accel-Buffering", "no")
	}
	fmt.Fprintf(w, "{\"progress\":%d}\n", percent)
	_ = http.NewResponseController(w.ResponseWriter).Flush() // a closed connection cancels the request
}

func (w *progressWriter) WriteHeader(status int) {
	if !w.begun {
		w.ResponseWriter.WriteHeader(status)
	}
}
