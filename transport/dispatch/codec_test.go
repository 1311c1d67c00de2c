package dispatch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch/target"
)

// memoryTarget keeps the records that it accepts, and rejects those of the channel "bad".
type memoryTarget struct {
	mu       sync.Mutex
	records  []target.Record
	rejected int
}

func (m *memoryTarget) Send(_ context.Context, batch []target.Record) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.IndexFunc(batch, func(r target.Record) bool { return r.Channel == "bad" }); i >= 0 {
		m.rejected++
		return &target.Error{Class: target.Refused, Stage: target.Response, Code: "22021", Record: &batch[i], Err: errors.New("invalid byte")}
	}
	m.records = append(m.records, batch...)
	return nil
}

func (m *memoryTarget) Close() error { return nil }

func (m *memoryTarget) rule(source string, format Format) Rule {
	kind := &target.Kind{Open: func(target.Config) (target.Target, error) { return m, nil }}
	return Rule{ID: "r", App: "demo", Source: source, Format: format, URL: "memory://", Kind: kind}
}

func (m *memoryTarget) take() []target.Record {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.records)
}

// produce causes one event of a source on the channel "c", and waits until the rule has delivered it.
func produce(t *testing.T, r Rule) (webhooks []tapRequest) {
	w := newTapWorld(t)
	defer w.taps.Close()
	if IsTap(r.Source) {
		if err := w.taps.Set([]Rule{r}); err != nil {
			t.Fatal(err)
		}
	}
	switch r.Source {
	case SourceChannelMessage:
		w.publish("c", "hello")
	case SourceChannelPresence:
		w.publish("c", "")
	case SourceChannelOccupancy:
		w.count("c", 2)
	default:
		log := newFakeLog()
		log.occupy("c")
		e := &log.events[0]
		switch e.Kind = kindsOf[r.Source][0]; r.Source {
		case SourceChannelMembers:
			e.User = "alice"
		case SourceLimits:
			e.Channel, e.Limit = "", `{"name":"channels"}`
		}
		defer start(t, log, w, r).Close()
	}
	rest(time.Second)
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.requests
}

// The golden file shows each source in each format, as a record for a queue and, for the formats of all sources, as a webhook.
func TestEverySourceReachesEveryKindOfTarget(t *testing.T) {
	var out []string
	for _, format := range []Format{Innkeeper, CloudEvents, Centrifugo, Ably} {
		for _, source := range formats[format].sources {
			synctest.Test(t, func(t *testing.T) {
				queue := &memoryTarget{}
				produce(t, queue.rule(source, format))
				records := queue.take()
				if len(records) != 1 || !json.Valid(records[0].Body) || records[0].Source != source {
					t.Fatalf("%s as %s: the target received %+v", source, format, records)
				}
				r := records[0]
				out = append(out, fmt.Sprintf("%s %s record id=%s channel=%s type=%s seq=%d %s\n%s", format, source, r.ID, r.Channel, r.Type, r.Seq, r.ContentType, r.Body))
				if format == Centrifugo || format == Ably {
					return
				}
				for _, q := range produce(t, Rule{ID: "r", App: "demo", Source: source, Format: format, URL: "http://sink.test/"}) {
					out = append(out, fmt.Sprintf("%s %s webhook %s\n%s", format, source, q.header.Get("Content-Type"), q.body))
				}
			})
		}
	}
	golden(t, "sources.txt", []byte(strings.Join(out, "\n")))
}

func TestATargetThatNamesTheRecordNeedsNoBisecting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, queue := newFakeLog(), &memoryTarget{}
		log.occupy(slices.Insert(names(700), 350, "bad")...)
		d := start(t, log, nil, queue.rule(SourceChannelState, Innkeeper))
		eventually(t, "delivered", func() bool { return len(queue.take()) == 700 })
		queue.mu.Lock()
		defer queue.mu.Unlock()
		failed := slices.DeleteFunc(d.Probe("demo", "r").Attempts.List(), func(a Attempt) bool { return a.Accepted })
		if queue.rejected > rejectionsBeforeSplit+1 || failed[0].Status != "22021" {
			t.Errorf("%d rejections; the last one is %+v", queue.rejected, failed[0])
		}
	})
}

func TestGapOfMessagesInTheNativeFormat(t *testing.T) {
	it := nativeCodec{}.gap(&Rule{App: "demo"}, "c", "s1", "too large")
	it.rename("gap-s1-s7")
	if want := `{"id":"gap-s1-s7","app":"demo","channel":"c","type":"gap","after":"s1","reason":"too large"}`; string(it.Data) != want {
		t.Errorf("got %s, want %s", it.Data, want)
	}
}

func TestSampleEventsOfAllSources(t *testing.T) {
	for _, source := range sources {
		synctest.Test(t, func(t *testing.T) {
			queue := &memoryTarget{}
			var probe *Probe
			if r := queue.rule(source, Innkeeper); IsTap(source) {
				w := newTapWorld(t, r)
				defer w.taps.Close()
				probe = w.taps.Probe("demo", "r")
			} else {
				probe = build(t, Config{Log: newFakeLog(), Rules: []Rule{r}}).Probe("demo", "r")
			}
			a, records := probe.Test(t.Context()), queue.take()
			if !a.Accepted || !a.Test || len(records) != 1 || records[0].Seq != 0 || !json.Valid(records[0].Body) || len(probe.Attempts.List()) != 1 {
				t.Errorf("%s: attempt %+v, records %+v", source, a, records)
			}
		})
	}
}

func TestAttemptsHideEchoedSecrets(t *testing.T) {
	for _, status := range []int{200, 401} {
		synctest.Test(t, func(t *testing.T) {
			log, sink, r := newFakeLog(), &fakeSink{}, rule()
			r.URL, r.Headers = "http://user:hidden-password@sink.test/events?token=hidden%2Dtoken", map[string]string{"X-Key": "hidden-header"}
			sink.set(func(q *http.Request, _ []received) (*http.Response, error) {
				_, password, _ := q.BasicAuth()
				return reply(status, fmt.Sprint("echo ", q.URL.RawQuery, q.URL.Query(), password, q.Header["X-Key"], q.Header["Authorization"])), nil
			})
			d := start(t, log, sink, r)
			log.occupy("c")
			rest(time.Second)
			shown := fmt.Sprint(d.Probe("demo", "state").Attempts.List(), d.Status())
			if !strings.Contains(shown, "echo") || strings.Contains(shown, "hidden") || strings.Contains(shown, "dXNlcj") {
				t.Errorf("status %d: %s", status, shown)
			}
		})
	}
}

func TestSuccessesDoNotDisplaceFailedAttempts(t *testing.T) {
	var log AttemptLog
	for i := range 1000 {
		log.Add(Attempt{Time: time.Unix(int64(i), 0), Accepted: i != 3})
	}
	if list := log.List(); len(list) != AttemptsKept+1 || list[0].Time.Unix() != 999 || list[AttemptsKept].Accepted {
		t.Errorf("got %+v", list)
	}
}
