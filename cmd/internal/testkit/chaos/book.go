package main

import (
	"context"
	"fmt"
)

// book is a channel with messages of every kind, which are updated and annotated. Owners hand them over as they move.
type book struct {
	key    string
	serial string // of the message that is updated
	writes int
}

const bookPath = "/channels/orders:book/messages"

// newBook makes a key for the channel, and its first messages.
func newBook(ctx context.Context, p *proc) (*book, error) {
	made, err := p.control(ctx, "POST", "/apps/"+settingsApp+"/keys", map[string]any{"id": "book", "name": "book", "capability": map[string]any{"*": []string{"*"}}})
	if err != nil {
		return nil, err
	}
	b := &book{}
	b.key, _ = made.(map[string]any)["key"].(string)
	if err := b.publish(ctx, p); err != nil {
		return nil, err
	}
	list, err := b.read(ctx, p)
	if err != nil {
		return nil, err
	}
	messages, _ := list.([]any)
	if len(messages) == 0 {
		return nil, fmt.Errorf("%s keeps no message that was published", p.Name)
	}
	first, _ := messages[len(messages)-1].(map[string]any)
	b.serial, _ = first["serial"].(string)
	return b, nil
}

func (b *book) publish(ctx context.Context, p *proc) error {
	type m = map[string]any
	b.writes++
	_, err := call(ctx, "POST", "http://"+p.Client+bookPath, b.key, []m{
		{"name": "text", "data": fmt.Sprint("page ", b.writes), "clientId": "writer"},
		{"name": "json", "data": `{"page": 1}`, "encoding": "json"},
		{"name": "binary", "data": "AAEC/w==", "encoding": "base64", "extras": m{"headers": m{"k": "v"}}},
	})
	return err
}

// write publishes messages through a node, and updates and annotates the first of all.
func (b *book) write(ctx context.Context, p *proc) error {
	if err := b.publish(ctx, p); err != nil {
		return err
	}
	url := "http://" + p.Client + bookPath + "/" + b.serial
	if _, err := call(ctx, "PATCH", url, b.key, map[string]any{"action": 1, "data": fmt.Sprint("version ", b.writes)}); err != nil {
		return err
	}
	_, err := call(ctx, "POST", url+"/annotations", b.key, []map[string]any{{"action": 0, "type": "likes:total.v1"}})
	return err
}

// read returns the channel's messages as a node shows them, the newest first.
func (b *book) read(ctx context.Context, p *proc) (any, error) {
	return call(ctx, "GET", "http://"+p.Client+bookPath+"?limit=1000", b.key, nil)
}
