package events

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
)

// answerWith is a sink's answer with headers.
func answerWith(status int, body string, headers ...string) func(*http.Request, []received) (*http.Response, error) {
	return func(*http.Request, []received) (*http.Response, error) {
		resp := reply(status, body)
		for i := 0; i < len(headers); i += 2 {
			resp.Header.Set(headers[i], headers[i+1])
		}
		return resp, nil
	}
}

// What a receiver says with a refusal reaches the status: where it moved, and the text of a page that was made for browsers.
func TestRefusalsTellWhatToDo(t *testing.T) {
	const nginx = "<html>\r\n<head><title>502 Bad Gateway</title></head>\r\n<body>\r\n<center><h1>502 Bad Gateway</h1></center>\r\n<hr><center>nginx/1.26.2</center>\r\n</body>\r\n</html>\r\n"
	for name, test := range map[string]struct {
		answer func(*http.Request, []received) (*http.Response, error)
		want   string
	}{
		"moved":              {answerWith(301, "", "Location", "https://sink.test/v2/events"), `answered 301, a redirect to "https://sink.test/v2/events"; redirects are not followed: set the rule's target.url`},
		"relative":           {answerWith(308, "", "Location", "/events/"), `answered 308, a redirect to "http://sink.test/events/"`},
		"secrets are hidden": {answerWith(302, "", "Location", "https://me:secret@sink.test/login?token=secret#a"), `a redirect to "https://sink.test/login?…"`},
		"nowhere":            {answerWith(304, ""), `answered 304 Not Modified, without a message`},
		"page":               {answerWith(502, nginx, "Content-Type", "text/html"), `answered 502: "502 Bad Gateway nginx/1.26.2"`},
		"page without type":  {answerWith(502, nginx), `answered 502: "502 Bad Gateway nginx/1.26.2"`},
		"title alone":        {answerWith(503, "<html><head><title>Closed &amp; gone</title><style>p {}</style></head><body></body></html>"), `answered 503: "Closed & gone"`},
		"too slow for it":    {answerWith(408, "<not html>", "Content-Type", "text/plain"), `answered 408: "<not html>"`},
		"too early":          {answerWith(425, ""), `answered 425 Too Early, without a message`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, sink := newFakeLog(), &fakeSink{}
				sink.set(test.answer)
				d := start(t, log, sink, rule())
				last := log.occupy("chat:1")
				time.Sleep(time.Second)
				if s := d.Status().Rules[0]; !strings.Contains(s.LastError, test.want) || strings.Contains(s.LastError, "secret") || s.Failures < 2 {
					t.Errorf("status = %+v, want error %q", s, test.want)
				}
				sink.set(nil)
				eventually(t, "committed", func() bool { return log.cursor("demo/state") == last })
			})
		})
	}
}

// A receiver that takes small requests only, as many frameworks do unless told otherwise, is sent small ones.
func TestBatchesThatAreTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, sink := newFakeLog(), &fakeSink{}
		sink.set(func(_ *http.Request, events []received) (*http.Response, error) {
			if len(events) > 3 {
				return reply(413, "<h1>413 Request Entity Too Large</h1>"), nil
			}
			return reply(200, ""), nil
		})
		d := start(t, log, sink, rule())
		last := log.occupy(slices.Repeat([]string{"chat:1"}, 1000)...)
		time.Sleep(10 * time.Second)
		if s := d.Status().Rules[0]; s.Cursor != last || s.Failures > 12 {
			t.Errorf("status = %+v", s)
		}
		expectOnce(t, sink.take(), last)
	})
}

// Where no smaller request is possible, the status and the log say what helps.
func TestSingleEventThatIsTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, sink, said := newFakeLog(), &fakeSink{}, &bytes.Buffer{}
		sink.set(always(413, "too large"))
		d := build(t, Config{Log: log, Client: clientOf(sink), Rules: []dispatch.Rule{rule()}, Logger: slog.New(slog.NewTextHandler(said, nil))})
		d.Lead(true)
		last := log.occupy("chat:1", "chat:1")
		time.Sleep(time.Minute)
		synctest.Wait()
		const want = "rejected a single event, a request of 124 bytes; raise the target's limit on request bodies"
		if s := d.Status().Rules[0]; !strings.HasPrefix(s.LastError, want+`: answered 413: "too large"`) {
			t.Errorf("last error %s", s.LastError)
		}
		if n := strings.Count(said.String(), want); n != 1 {
			t.Errorf("the log says it %d times: %s", n, said)
		}
		sink.set(nil)
		eventually(t, "committed", func() bool { return log.cursor("demo/state") == last })
	})
}

// endless is a body that goes on until its request is given up.
type endless struct {
	ctx context.Context
	io.Reader
}

func (b endless) Read(p []byte) (int, error) {
	select {
	case <-time.After(50 * time.Millisecond):
		return copy(p, "."), nil
	case <-b.ctx.Done():
		return 0, b.ctx.Err()
	}
}
func (endless) Close() error { return nil }

// An answer that accepts by its status is not waited for to its end, however slow its body is.
func TestSlowBodyDelaysNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, sink := newFakeLog(), &fakeSink{}
		sink.set(func(r *http.Request, _ []received) (*http.Response, error) {
			resp := reply(200, "")
			resp.Body = endless{ctx: r.Context()}
			return resp, nil
		})
		d := start(t, log, sink, rule())
		last := log.occupy("chat:1")
		time.Sleep(1500 * time.Millisecond)
		if s := d.Status().Rules[0]; s.Cursor != last || s.Failures != 0 {
			t.Errorf("status = %+v", s)
		}
	})
}
