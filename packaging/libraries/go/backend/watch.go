package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	pageSize = 1000
	// responseTimeout bounds a page of a listing, and the start of a stream.
	responseTimeout = 15 * time.Second
	// maxSilence ends a stream. Nodes send a heartbeat every 15 seconds.
	maxSilence = 40 * time.Second
	minBackoff = 100 * time.Millisecond
	maxBackoff = 5 * time.Second
)

var errStale = errors.New("the set of occupied channels must be listed again")

// WatchConfig configures [Watch]. All fields are optional.
type WatchConfig struct {
	// Prefix selects the channels whose names start with it.
	Prefix string

	// URLs are the client addresses of nodes or load balancers. The default is INNKEEPER_URL, a list separated by commas, or else
	// http://127.0.0.1:8080.
	URLs []string
	// Key is an API key with the operation "channel-metadata" on all channels. The default is INNKEEPER_KEY.
	Key string
	// HTTPClient replaces the default client, for example to trust a private CA. Its Timeout must be 0, because Watch reads a stream.
	HTTPClient *http.Client

	// Set is updated before each change is reported. If it comes from an earlier run, Watch reports only the changes since then. Read it
	// only in the callbacks, or after Watch has returned.
	Set *Set

	// OnSync is called when all changes from a listing have been reported: after the first one, and again after each gap or restore.
	OnSync func()
	// OnError receives the errors of requests that are retried, and the reason for each further listing.
	OnError func(error)
	// Logger receives errors if OnError is nil. The default is slog.Default().
	Logger *slog.Logger
}

// Watch reports the channels that are occupied, and then each change. If it has missed events, it lists the channels again and reports the
// differences. All callbacks run on the calling goroutine, and a slow one only delays the next.
//
// Watch returns nil when ctx ends. It returns an error if the configuration is invalid, or an [*Error] if the cluster refuses the key. An
// unreachable cluster is retried indefinitely.
func Watch(ctx context.Context, cfg WatchConfig, onChange func(Change)) (err error) {
	if onChange == nil {
		return errors.New("the handler is nil")
	}
	w := &watcher{WatchConfig: cfg, onChange: onChange}
	if w.urls, err = baseURLs(cfg.URLs); err != nil {
		return err
	}
	if w.client, err = newClient(cfg.Key, cfg.HTTPClient); err != nil {
		return err
	}
	defer w.client.close()
	if w.OnError == nil {
		w.OnError = errorLogger(cmp.Or(cfg.Logger, slog.Default()))
	}
	w.Set = cmp.Or(cfg.Set, &Set{})
	w.Set.Stale = w.Set.Stale || w.Set.Channels == nil || w.Set.Prefix != cfg.Prefix
	return w.run(ctx)
}

// watcher belongs to the goroutine of Watch.
type watcher struct {
	WatchConfig
	lister
	onChange func(Change)
}

func (w *watcher) run(ctx context.Context) error {
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		before := w.Set.Seq
		err := w.advance(ctx)
		switch refusal, _ := errors.AsType[*Error](err); {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, errStale), refusal != nil && refusal.Code == codeExpired:
			w.Set.Stale = true
		case refusal != nil && refusal.permanent():
			return err
		default:
			w.node = (w.node + 1) % len(w.urls)
		}
		w.OnError(err)
		if w.Set.Seq != before {
			backoff = minBackoff
		}
		sleep(ctx, backoff)
	}
}

// advance lists the channels if necessary, and then follows the events until an error occurs.
func (w *watcher) advance(ctx context.Context) error {
	if w.Set.Stale {
		listing, err := w.list(ctx)
		if err != nil {
			return err
		}
		w.Set.replace(listing, w.onChange)
		if w.OnSync != nil {
			w.OnSync()
		}
	}
	return w.follow(ctx)
}

func (w *watcher) list(ctx context.Context) (Set, error) {
	all, err := w.readAll(ctx, url.Values{"prefix": {w.Prefix}})
	listing := Set{Channels: map[string]uint64{}, Prefix: w.Prefix, Seq: all.AsOf, Cluster: all.Cluster, Timeline: all.Timeline}
	for _, c := range all.Channels {
		listing.Channels[c.Channel] = c.Seq
	}
	return listing, err
}

// follow applies the stream of events after the set's position. It always returns an error.
func (w *watcher) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	base := w.urls[w.node]
	silence := time.AfterFunc(responseTimeout, func() { cancel(fmt.Errorf("the event stream from %s is silent", base)) })
	defer silence.Stop()
	query := url.Values{}
	setOrigin(query, w.Set.Cluster, w.Set.Timeline)
	address := strings.TrimSuffix(base+"/events?"+query.Encode(), "?")
	// The parameter after=0 would start at the oldest retained event, and hide a gap.
	header := http.Header{"Accept": {"text/event-stream"}, "Last-Event-Id": {strconv.FormatUint(w.Set.Seq, 10)}}
	response, err := w.client.open(ctx, http.MethodGet, address, header, nil)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer response.Body.Close()
	w.Set.Timeline = cmp.Or(response.Header.Get("X-Innkeeper-Timeline"), w.Set.Timeline)
	err = readStream(response.Body, func(m streamMessage) error {
		silence.Stop() // a slow callback is not the node's silence
		defer silence.Reset(maxSilence)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return w.receive(m)
	})
	return cmp.Or(context.Cause(ctx), fmt.Errorf("reading events from %s: %w", base, err))
}

func (w *watcher) receive(m streamMessage) error {
	if m.event == "gap" {
		return fmt.Errorf("%w: the events after seq %d are no longer retained", errStale, w.Set.Seq)
	}
	if m.event == "" && len(m.data) > 0 {
		var e Event
		if err := json.Unmarshal(m.data, &e); err != nil {
			return fmt.Errorf("invalid event %.100q: %w", m.data, err)
		}
		if err := w.Set.apply(&e, w.onChange); err != nil {
			return err
		}
	}
	w.Set.Seq = max(w.Set.Seq, m.id) // a heartbeat passes the events of other apps
	return nil
}
