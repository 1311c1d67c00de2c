package backend

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const defaultMaxBodyBytes = 16 << 20

// Event is an event of a rule in the innkeeper format. Ignore types that you do not recognize.
type Event struct {
	ID      string `json:"id"`
	App     string `json:"app"`
	Rule    string `json:"rule"`
	Channel string `json:"channel"`
	// Type is, for example, "occupied" or "vacated". The type "gap" means that events were lost.
	Type string `json:"type"`
	// Seq orders state, lifecycle, member, job and limit events. It is 0 for others.
	Seq uint64 `json:"seq"`
	// Ends is the Seq of the event that a "vacated", "closed", "member_removed" or "job_ended" event ends.
	Ends   uint64 `json:"ends"`
	TimeMs int64  `json:"time_ms"`
	// LeftMs is when the last subscriber of a "vacated" event, or the user of a "member_removed" event, left. TimeMs is later by the time
	// for which the cluster waited. LeftMs is 0 in reconciled events. A "job_ended" event has it if the channel was vacated during the job.
	LeftMs int64 `json:"left_ms,omitempty"`
	// Reason accompanies LeftMs. It is "goodbye", "connection_lost", "disconnected", "proxy_restart", "node_shutdown", "node_failure",
	// "cluster_outage" or "unknown", and later versions may add others. A gap can have a reason too, such as "restore". In a "job_ended" event, it
	// says why the job has ended, and in a "session_ended" event, why a limit or the backend has ended the session.
	Reason string `json:"reason,omitempty"`
	// User is the client ID of a member event.
	User string `json:"user"`
	// These describe the job of a "job_started" or "job_ended" event. EndedMs and DurationMs are 0 in the former.
	Group        string `json:"group,omitempty"`
	Worker       string `json:"worker,omitempty"`
	FencingToken uint64 `json:"fencing_token,omitempty"`
	StartedMs    int64  `json:"started_ms,omitempty"`
	EndedMs      int64  `json:"ended_ms,omitempty"`
	DurationMs   int64  `json:"duration_ms,omitempty"` // includes only a bounded part of each outage; with LeftMs, bill at most LeftMs - StartedMs
	// Reconciled is set if the library has derived the event from a listing. See ReceiveConfig.Key.
	Reconciled bool `json:"reconciled,omitempty"`
	// Raw is the whole event, including the fields that only some types have, such as "message".
	Raw json.RawMessage `json:"-"`
}

// ReceiveConfig configures [Receive]. Only Secrets is required.
type ReceiveConfig struct {
	// Secrets are the rule's target.secrets. A request must be signed with one of them.
	Secrets []string
	// Positions replaces the default store, which keeps the 100,000 most recently active channels in memory. Use a database if several
	// processes receive the rule's requests, or if duplicates must also be skipped after a restart.
	Positions Positions
	// MaxBodyBytes bounds a request. Nodes resend a larger one in smaller batches. The default is 16 MiB.
	MaxBodyBytes int64
	// Logger receives the errors of the handler and the store. The default is slog.Default().
	Logger *slog.Logger

	// Key is an API key of the rule's app, with the operation "channel-metadata" on all channels. With it, the handler receives the
	// occupied and vacated events that correct its state after a gap or a restore. It has no default. While the cluster
	// refuses the key, as for a suspended account, events are handled without corrections.
	Key string
	// URLs are where the key is used, with the default of WatchConfig.URLs.
	URLs []string
	// HTTPClient replaces the default client for those requests.
	HTTPClient *http.Client
}

// Receive returns an HTTP handler for the webhooks of rules in the innkeeper format. It verifies each request, and calls handler for the
// events that it has not handled yet. The calls for one channel are sequential and in order, with any number of lanes; those for different
// channels can be concurrent.
//
// If handler returns an error, the node sends that event and the following ones again. Its context does not end when the node stops
// waiting, so a slow handler still makes progress. Gaps and occupancy events have no order, so they can reach handler more than once. A
// gap means that events were lost; with a Key, the corrections precede it.
func Receive(cfg ReceiveConfig, handler func(ctx context.Context, event Event) error) (http.Handler, error) {
	if handler == nil {
		return nil, errors.New("the handler is nil")
	}
	keys, err := parseSecrets(cfg.Secrets)
	if err != nil {
		return nil, err
	}
	if cfg.Positions == nil {
		cfg.Positions = newMemoryPositions(maxMemoryPositions)
	}
	cfg.MaxBodyBytes, cfg.Logger = cmp.Or(cfg.MaxBodyBytes, defaultMaxBodyBytes), cmp.Or(cfg.Logger, slog.Default())
	rc := &receiver{ReceiveConfig: cfg, keys: keys, handler: handler}
	if cfg.Key != "" {
		rc.reconciler, err = newReconciler(rc)
		if err != nil {
			return nil, err
		}
	}
	return rc, nil
}

type receiver struct {
	ReceiveConfig
	keys    signingKeys
	handler func(context.Context, Event) error
	busy    sync.Map // from each key that is being handled to a channel that is closed afterwards

	reconciler *reconciler // nil without a key

	refusalMinute atomic.Int64 // the Unix minute in which a refusal was last logged
}

// ServeHTTP explains refusals in the response, where the rule's status shows them.
func (rc *receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	events, status, err := rc.read(w, r)
	if err != nil {
		rc.logRefusal(status, err)
		http.Error(w, err.Error(), status)
		return
	}
	for _, e := range events {
		if err := rc.handle(r.Context(), e); err != nil {
			if err != r.Context().Err() {
				rc.Logger.Error("innkeeper event failed", "rule", e.Rule, "id", e.ID, "channel", e.Channel, "err", err)
			}
			http.Error(w, "the handler failed; see the receiver's log", http.StatusInternalServerError)
			return
		}
	}
	w.WriteHeader(http.StatusNoContent)
}

// logRefusal logs at most one refusal per minute, because anyone can send requests.
func (rc *receiver) logRefusal(status int, err error) {
	minute := time.Now().Unix() / 60
	previous := rc.refusalMinute.Swap(minute)
	if previous != minute {
		rc.Logger.Warn("innkeeper webhook refused", "status", status, "err", err)
	}
}

// read returns the events of a verified request, or the status with which to refuse it.
func (rc *receiver) read(w http.ResponseWriter, r *http.Request) (events []Event, status int, err error) {
	if err := checkHeaders(r.Header, time.Now()); err != nil {
		return nil, http.StatusUnauthorized, err
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, rc.MaxBodyBytes))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, http.StatusRequestEntityTooLarge, fmt.Errorf("the body has more than %d bytes", rc.MaxBodyBytes)
	} else if err != nil {
		return nil, http.StatusBadRequest, err
	}
	if err := rc.keys.verify(r.Header, body); err != nil {
		return nil, http.StatusUnauthorized, err
	}
	if events, err = decodeBatch(body); err != nil {
		return nil, http.StatusBadRequest, errors.New("the body is not a batch of events; set the rule's target.format to innkeeper")
	}
	return events, 0, nil
}

func decodeBatch(body []byte) (events []Event, err error) {
	var batch struct {
		App, Rule string
		Events    []json.RawMessage
	}
	if err := json.Unmarshal(body, &batch); err != nil {
		return nil, err
	}
	if batch.Rule == "" { // the centrifugo format also has a field named events
		return nil, errors.New("the batch names no rule")
	}
	for _, raw := range batch.Events {
		e := Event{App: batch.App, Rule: batch.Rule, Raw: raw}
		if err := json.Unmarshal(raw, &e); err != nil {
			return nil, err
		}
		events = append(events, e)
	}
	return events, nil
}

// handle calls the handler unless the event is a duplicate. ctx ends only the wait for the event's channel.
func (rc *receiver) handle(ctx context.Context, e Event) (err error) {
	dropFloor := false
	if rc.reconciler != nil {
		dropFloor, err = rc.reconciler.before(ctx, e)
		if err != nil {
			return err
		}
	}
	return rc.update(ctx, positionKey(e), func(ctx context.Context, stored string) (string, error) {
		if positionOf(e.ID).origin == "" { // it has no order, but the handler needs the store's transaction
			return stored, rc.handler(ctx, e)
		}
		state := parseState(stored)
		if dropFloor {
			state.floor = 0
		}
		next, isNew := state.advance(e, rc.reconciler != nil)
		if !isNew {
			return stored, nil
		}
		return next.String(), rc.handler(ctx, e)
	})
}

// update changes a position while no other request does. ctx ends only the wait for that.
func (rc *receiver) update(ctx context.Context, key string, handle func(context.Context, string) (string, error)) error {
	unlock, err := rc.lock(ctx, key)
	if err != nil {
		return err
	}
	defer unlock()
	return rc.Positions.Update(context.WithoutCancel(ctx), key, handle)
}

// positionKey is a hash, because a channel's name can be long and can contain characters that databases refuse.
func positionKey(e Event) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%s", e.App, e.Rule, e.Channel))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// lock waits until no other request handles a key. A retry can arrive while the original is still being handled.
func (rc *receiver) lock(ctx context.Context, key string) (unlock func(), err error) {
	done := make(chan struct{})
	for ctx.Err() == nil {
		other, busy := rc.busy.LoadOrStore(key, done)
		if !busy {
			return func() {
				rc.busy.Delete(key)
				close(done)
			}, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
		}
	}
	return nil, ctx.Err()
}
