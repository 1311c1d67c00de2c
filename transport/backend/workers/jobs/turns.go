package jobs

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/limits"
)

const (
	defaultTurns = 20
	maxTurns     = 1000
	// maxTurnPages bounds the search in a channel that has mostly other messages.
	maxTurnPages = 32
	// firstPageSpare is added to the size of the first page, for the current question and for those that follow it.
	firstPageSpare = 10
)

// turnsRequest asks for the conversation before a message.
type turnsRequest struct {
	Token  string   `json:"token"`
	Before string   `json:"before"`
	Names  []string `json:"names"`
	Cancel string   `json:"cancel"`
	Limit  int      `json:"limit"`
	// Published also asks for the messages of opPublish.
	Published bool `json:"published"`
}

func (q *turnsRequest) validate() *errcode.Error {
	switch {
	case serial.PublishOf(q.Before).IsZero():
		return errcode.Errorf(errcode.BadParamValue, "before is %.60q; it must be the serial of a message", q.Before)
	case q.Limit < 0 || q.Limit > maxTurns:
		return errcode.Errorf(errcode.BadParamValue, "limit is %d; it must be from 1 to %d", q.Limit, maxTurns)
	case len(q.Names) > maxNames:
		return errTooManyItems
	}
	return nil
}

// turns returns earlier questions with their final replies. It needs the same operations as a reader, which can start at any position.
func (a *API) turns(w http.ResponseWriter, r *http.Request, worker auth.Identity) *errcode.Error {
	var q turnsRequest
	if _, err := readBody(r, maxBodyBytes, &q); err != nil {
		return err
	}
	if err := q.validate(); err != nil {
		return err
	}
	q.Limit = cmp.Or(q.Limit, defaultTurns)
	id, err := a.authenticateJob(&worker, q.Token)
	if err != nil {
		return err
	}
	if channel := id.Assignment().Channel; !id.Capability.Allows(channel, auth.Subscribe) {
		return auth.Denied(auth.Subscribe, channel)
	}
	if refusal := a.Gateway.Admission().Limiters.Of(id.App).SpendAhead(limits.APIRequestRate, 1, true); refusal != nil {
		return refusal.Info()
	}
	t, err := a.readTranscript(r.Context(), &id, q)
	if err != nil {
		return err
	}
	a.Gateway.Channels().CountHistory(id.App, t.messages, t.bytes)
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(t.result()) // the worker may be gone
	return nil
}

// readTranscript starts at the newest message, because the reply to an earlier question can follow the current one.
func (a *API) readTranscript(ctx context.Context, id *auth.Identity, q turnsRequest) (*transcript, *errcode.Error) {
	job := id.Assignment()
	t := newTranscript(job.Group, q)
	query := frame.History{Backwards: true, Of: frame.OnlyMessages, Limit: 2*q.Limit + firstPageSpare, Losses: true}
	for range maxTurnPages {
		page, err := a.Gateway.Channels().History(ctx, id.App, job.Channel, query)
		if err != nil {
			return nil, retryable(explain(err))
		}
		for _, d := range page.Deliveries {
			t.add(d)
		}
		if t.more {
			return t, nil
		}
		if !page.More || len(page.Deliveries) == 0 {
			t.end(!page.Complete)
			return t, nil
		}
		oldest := page.Deliveries[len(page.Deliveries)-1]
		query.Until, query.Limit = serial.Parse(oldest.Serial).Prev().Position(), 0
	}
	t.more = true
	return t, nil
}
