package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/transport/gateway"
	"innkeeper/transport/internal/jsonscan"
	"innkeeper/transport/pusher"
	"innkeeper/transport/pusher/names"
	"innkeeper/transport/pusher/wire"
)

const (
	maxChannels = 100 // of one trigger
	maxBatch    = 100 // events
)

// event is the body of POST /events, or one element of a batch.
type event struct {
	Name     string          `json:"name"`
	Data     json.RawMessage `json:"data"`
	Channel  string          `json:"channel"`
	Channels list[string]    `json:"channels"`
	SocketID string          `json:"socket_id"`
	Info     string          `json:"info"`
}

// list is a JSON array whose items are decoded only if their count is within the limits.
type list[T any] struct {
	items []T
	count int
}

// UnmarshalJSON implements json.Unmarshaler.
func (l *list[T]) UnmarshalJSON(text []byte) error {
	if l.count = jsonscan.Len(text); text[0] == '[' && l.count > max(maxChannels, maxBatch) {
		return nil
	}
	return json.Unmarshal(text, &l.items)
}

// publication is a validated event on one channel.
type publication struct {
	name    names.Name
	publish frame.Publish
	wanted  attributes
	info    channelInfo // set once it is published
}

func decodeTrigger(body []byte) ([]publication, error) {
	var e event
	if err := wire.Unmarshal("the body", body, &e); err != nil {
		return nil, err
	}
	return e.publications()
}

func decodeBatch(body []byte) ([]publication, error) {
	var in struct {
		Batch list[event] `json:"batch"`
	}
	switch err := wire.Unmarshal("the body", body, &in); {
	case err != nil:
		return nil, err
	case in.Batch.items == nil && in.Batch.count == 0:
		return nil, errors.New("the body has no batch; it must be a list of events")
	case in.Batch.count > maxBatch:
		return nil, fmt.Errorf("the batch has %d events, the limit is %d", in.Batch.count, maxBatch)
	}
	var all []publication
	for i := range in.Batch.items {
		list, err := in.Batch.items[i].publications()
		if err == nil && len(list) > 1 {
			err = errors.New("an event of a batch must have exactly one channel")
		}
		if err != nil {
			return nil, fmt.Errorf("batch[%d]: %w", i, err)
		}
		all = append(all, list...)
	}
	return all, nil
}

func (e *event) publications() ([]publication, error) {
	channels, err := e.channels()
	if err != nil {
		return nil, err
	}
	if err := names.CheckEvent(e.Name); err != nil {
		return nil, err
	}
	if e.Data == nil {
		return nil, errors.New("the event has no data; it must be a string")
	}
	wanted, err := parseAttributes(e.Info)
	if err != nil {
		return nil, err
	}
	// Publishing on behalf of the excluded connection keeps the event from it on any node, because its attachments have no echo.
	excluded := ""
	if e.SocketID != "" {
		if excluded, err = wire.ConnectionID(e.SocketID); err != nil {
			return nil, err
		}
	}
	data, _ := wire.Text(e.Data)
	message := wire.NewMessage(e.Name, data)
	list := make([]publication, len(channels))
	for i, name := range channels {
		list[i] = publication{name: name, wanted: wanted, publish: frame.Publish{
			Name: name.Channel, ConnID: excluded, MsgSerial: frame.NoSerial, Messages: []frame.Message{message},
		}}
	}
	return list, nil
}

// channels returns the event's channels, each once.
func (e *event) channels() ([]names.Name, error) {
	given, n := e.Channels.items, e.Channels.count
	if e.Channel != "" {
		given, n = append(given, e.Channel), n+1
	}
	switch {
	case n == 0:
		return nil, errors.New("the event has neither channel nor channels")
	case n > maxChannels:
		return nil, fmt.Errorf("the event has %d channels, the limit is %d", n, maxChannels)
	}
	var list []names.Name
	for _, text := range given {
		name, err := names.Parse(text)
		switch {
		case err != nil:
			return nil, err
		case name.Encrypted && len(given) > 1:
			return nil, fmt.Errorf("%q is encrypted, so it must be the only channel of the event", text)
		case !slices.Contains(list, name):
			list = append(list, name)
		}
	}
	return list, nil
}

func trigger(r *request) (any, error) {
	list, err := decodeTrigger(r.body)
	if err != nil {
		return nil, invalid(err)
	}
	if err := publishAll(r, list); err != nil || list[0].wanted == 0 {
		return struct{}{}, err
	}
	channels := make(map[string]channelInfo, len(list))
	for _, p := range list {
		channels[p.name.Pusher] = p.info
	}
	return map[string]any{"channels": channels}, nil
}

func triggerBatch(r *request) (any, error) {
	list, err := decodeBatch(r.body)
	if err != nil {
		return nil, invalid(err)
	}
	if err := publishAll(r, list); err != nil || !slices.ContainsFunc(list, func(p publication) bool { return p.wanted != 0 }) {
		return struct{}{}, err
	}
	infos := make([]channelInfo, len(list))
	for i, p := range list {
		infos[i] = p.info
	}
	return map[string]any{"batch": infos}, nil
}

// publishAll publishes nothing unless every event is admitted. Different channels proceed in parallel, and each keeps its order.
func publishAll(r *request, list []publication) error {
	if slices.ContainsFunc(list, func(p publication) bool { return p.name.Kind == names.Public }) {
		// Backends may always publish, but the guard must not take this channel for one that existed before Pusher was enabled.
		if _, err := r.apps.PublicRefusal(r.Context(), r.app); err != nil {
			return failure(http.StatusServiceUnavailable, "%v; try again", err)
		}
	}
	id := r.app.Identity()
	err := inParallel(len(list), func(i int) error {
		if err := r.gateway.Admission().Admit(&id, gateway.Draft{Publish: &list[i].publish, Context: r.Context()}); err != nil {
			return err
		}
		return nil
	})
	if err != nil {
		return err
	}
	groups := groupByChannel(list)
	return inParallel(len(groups), func(i int) error {
		for _, p := range groups[i] {
			_, err := r.gateway.ChannelsFor(pusher.Protocol).Publish(r.Context(), id.App, p.name.Channel, p.publish)
			if err == nil {
				p.info, err = queryChannel(r, p.name, p.wanted.applicableTo(p.name))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func groupByChannel(list []publication) (groups [][]*publication) {
	index := map[string]int{}
	for i := range list {
		p := &list[i]
		group, known := index[p.name.Channel]
		if !known {
			group, index[p.name.Channel] = len(groups), len(groups)
			groups = append(groups, nil)
		}
		groups[group] = append(groups[group], p)
	}
	return groups
}
