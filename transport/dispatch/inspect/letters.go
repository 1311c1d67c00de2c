package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"innkeeper/actor/std/parallel"
	"innkeeper/cluster/tables"
	"innkeeper/transport/control"
	"innkeeper/transport/control/paging"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/deadletter"
)

// This file has the operations on dead letters. They only read and write the partition log. The owner of each channel acts on the changes.

// letterWrites is how many letters a request changes at a time, so that the writes share commits.
const letterWrites = 64

// shownLetter is a dead letter in the control API. It has nothing of the message's content.
type shownLetter struct {
	ID           string            `json:"id"`
	Channel      string            `json:"channel"`
	Message      string            `json:"message"`
	Published    time.Time         `json:"published"`
	SetAside     time.Time         `json:"set_aside"`
	Reason       deadletter.Reason `json:"reason"`
	Response     string            `json:"last_response"`
	ResponseTime time.Time         `json:"last_response_time"`
	Resending    bool              `json:"resending"`
}

// ofAnyRule returns an operation that also works on a rule that is disabled or cannot run.
func (s *Service) ofAnyRule(get, op control.Op) control.Op {
	return func(r *control.Request) (any, error) {
		if s.probe(r.Path("app"), r.Path("rule")) == nil {
			if _, err := get(r); err != nil {
				return nil, err
			}
		}
		return op(r)
	}
}

// ofRule keeps the letters of a rule, the oldest message first.
func ofRule(list []deadletter.Letter, rule string) []deadletter.Letter {
	list = slices.DeleteFunc(list, func(l deadletter.Letter) bool { return l.Rule != rule })
	slices.SortStableFunc(list, func(a, b deadletter.Letter) int { return a.Published().Compare(b.Published()) })
	return list
}

// pageOfLetters returns a page of a rule's letters, and the cursor of the next one. Without paging, the oldest message is first.
func pageOfLetters(store *deadletter.Store, app, rule string, q paging.Query) (page []deadletter.Letter, next string) {
	if q == (paging.Query{}) {
		return ofRule(store.OfApp(app), rule), ""
	}
	for l := range store.ByID(app, q.Matches) {
		if l.Rule != rule {
			continue
		}
		if q.Limit > 0 && len(page) == q.Limit {
			return page, page[q.Limit-1].ID()
		}
		page = append(page, l)
	}
	return page, ""
}

func (s *Service) deadLetters(r *control.Request) (any, error) {
	q, err := r.Paging()
	if err != nil {
		return nil, err
	}
	if err := s.c.Letters.Sync(r.Context()); err != nil {
		return nil, err
	}
	page, next := pageOfLetters(s.c.Letters, r.Path("app"), r.Path("rule"), q)
	r.SetNext(next)
	list := []shownLetter{}
	for _, l := range page {
		s.c.Letters.Redact(&l) // its owner may not have done that yet
		list = append(list, shownLetter{
			ID: l.ID(), Channel: l.Channel, Message: l.Item, Reason: l.Reason, Resending: l.Resend,
			Published: time.UnixMilli(min(l.Published().UnixMs(), l.SetAsideMs)).UTC(), SetAside: time.UnixMilli(l.SetAsideMs).UTC(),
			Response: shownError(r, l.Response.Text), ResponseTime: time.UnixMilli(l.Response.TimeMs).UTC(),
		})
	}
	return map[string]any{"dead_letters": list}, nil
}

// selection is the body of a request that changes letters. Exactly one field must be set.
type selection struct {
	ID      string `json:"id"`
	Channel string `json:"channel"`
	All     bool   `json:"all"`
}

// lettersIn returns the selected letters of all rules of an app.
func (in selection) lettersIn(store *deadletter.Store, app string) []deadletter.Letter {
	switch {
	case in.All:
		return store.OfApp(app)
	case in.Channel != "":
		return store.OfChannel(app, in.Channel)
	}
	return slices.Collect(store.ByID(app, func(id string) bool { return id == in.ID }))
}

// selectLetters returns the letters that the body of a request names.
func (s *Service) selectLetters(r *control.Request) ([]deadletter.Letter, error) {
	var in selection
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	named := cmp.Or(in.ID, in.Channel)
	if in.All == (named != "") || in.ID != "" && in.Channel != "" {
		return nil, control.Invalid(control.Problem{Message: "set either id, or channel, or all to true"})
	}
	if err := s.c.Letters.Sync(r.Context()); err != nil {
		return nil, err
	}
	list := ofRule(in.lettersIn(s.c.Letters, r.Path("app")), r.Path("rule"))
	if len(list) == 0 && !in.All {
		return nil, &control.Error{Status: http.StatusNotFound, Code: 40400, Message: fmt.Sprintf(
			"rule %q has no dead letter for %.200q; to list them, run innkeeper rules dead-letters", r.Path("rule"), named)}
	}
	return list, nil
}

// changeLetters applies a change to the selected letters, and returns their number. Those with the same lane are changed one at a time, the
// oldest first.
func (s *Service) changeLetters(
	r *control.Request, lane func(*deadletter.Letter) string, change func(context.Context, deadletter.Letter) error,
) (int, error) {
	list, err := s.selectLetters(r)
	if err != nil {
		return 0, err
	}
	lanes := map[string][]deadletter.Letter{}
	for _, l := range list {
		name := lane(&l)
		lanes[name] = append(lanes[name], l)
	}
	for part := range slices.Chunk(slices.Collect(maps.Values(lanes)), letterWrites) {
		errs := parallel.Each(part, func(letters []deadletter.Letter) error {
			for _, l := range letters {
				if err := change(r.Context(), l); err != nil {
					return err
				}
			}
			return nil
		})
		if err := cmp.Or(errs...); errors.Is(err, tables.ErrExists) {
			return 0, control.Conflict("a dead letter of rule %q has changed meanwhile; try again", r.Path("rule"))
		} else if err != nil {
			return 0, err
		}
	}
	return len(list), nil
}

func (s *Service) resend(r *control.Request, _ *dispatch.Probe) (any, error) {
	// An owner begins to send at the first change, so it must not see a later letter of a channel before an earlier one.
	byChannel := func(l *deadletter.Letter) string { return l.Channel }
	n, err := s.changeLetters(r, byChannel, func(ctx context.Context, l deadletter.Letter) error {
		if l.Resend {
			return nil
		}
		l.Resend = true
		return s.c.Letters.Update(ctx, l)
	})
	return map[string]int{"resending": n}, err
}

func (s *Service) discard(r *control.Request) (any, error) {
	n, err := s.changeLetters(r, (*deadletter.Letter).ID, func(ctx context.Context, l deadletter.Letter) error {
		err := s.c.Letters.RemoveUnchanged(ctx, l)
		if err == nil {
			s.c.Messages.CountDiscarded(l.App, l.Rule)
		}
		return err
	})
	return map[string]int{"discarded": n}, err
}
