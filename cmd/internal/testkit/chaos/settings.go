package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
)

// settings are the answers of a node's control API, by path.
type settings map[string]any

// settingsApp is the app that is made over the control API.
const settingsApp = "shop"

// control makes a request to the control API of a node.
func (p *proc) control(ctx context.Context, method, path string, body any) (any, error) {
	return p.administer(ctx, method, "/v1"+path, body)
}

// administer makes a request to the admin API of a node, with its token if it has one.
func (p *proc) administer(ctx context.Context, method, path string, body any) (any, error) {
	return callAs(ctx, ask, method, "http://"+p.Admin+path, body, func(req *http.Request) {
		if p.token != "" {
			req.Header.Set("Authorization", "Bearer "+p.token)
		}
	})
}

// call makes a request with an API key, "" for none, and a JSON body, nil for none.
func call(ctx context.Context, method, url, key string, body any) (answer any, err error) {
	return callAs(ctx, ask, method, url, body, func(req *http.Request) {
		if name, secret, ok := strings.Cut(key, ":"); ok {
			req.SetBasicAuth(name, secret)
		}
	})
}

// callAs is call with other credentials, over another client.
func callAs(ctx context.Context, web *http.Client, method, url string, body any, authorize func(*http.Request)) (answer any, err error) {
	var content io.Reader
	if body != nil {
		text, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		content = bytes.NewReader(text)
	}
	req, err := http.NewRequestWithContext(ctx, method, url, content)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	authorize(req)
	res, err := web.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return nil, err
	}
	if res.StatusCode/100 != 2 {
		return nil, fmt.Errorf("%s %s: %s: %.300s", method, url, res.Status, text)
	}
	return answer, json.Unmarshal(text, &answer)
}

// provision makes an app with a part of every kind over the control API.
func provision(ctx context.Context, p *proc, webhook string) error {
	type m = map[string]any
	for _, c := range []struct {
		method, path string
		body         m
	}{
		{"POST", "/accounts/default/apps", m{"id": settingsApp, "name": "Shop"}},
		{"POST", "/apps/shop/keys", m{"id": "web", "name": "web", "capability": m{"orders:*": []string{"subscribe"}}, "revocableTokens": true}},
		{"POST", "/apps/shop/namespaces", m{"id": "orders", "vacated_delay": "3s", "mutable_messages": true}},
		{"POST", "/apps/shop/rules", m{"id": "hook", "source": "channel.message", "channels": "^orders:", "target": m{"url": webhook, "format": "ably"}}},
		{"PATCH", "/apps/shop/limits", m{"messageRate": m{"soft": 500, "hard": 1000}}},
	} {
		if _, err := p.control(ctx, c.method, c.path, c.body); err != nil {
			return err
		}
	}
	return nil
}

// settings reads all that operators can change over the control API.
func (p *proc) settings(ctx context.Context) (settings, error) {
	all := settings{}
	for _, path := range []string{
		"/apps", "/apps/demo/keys", "/apps/demo/rules",
		"/apps/shop/keys", "/apps/shop/namespaces", "/apps/shop/rules", "/apps/shop/limits",
	} {
		answer, err := p.control(ctx, "GET", path, nil)
		if err != nil {
			return nil, err
		}
		if limits, ok := answer.(map[string]any); ok {
			delete(limits, "now") // current usage
		}
		list, _ := answer.([]any)
		for _, item := range list {
			if rule, ok := item.(map[string]any); ok {
				delete(rule, "health") // delivery counters
			}
		}
		all[path] = answer
	}
	return all, nil
}

// lost returns the path of the first value of the older version's answer that the newer version's answer lacks or shows
// differently, "" when there is none. Newer versions may add fields to objects, and nothing to lists.
func lost(older, newer any, path string) string {
	switch older := older.(type) {
	case settings:
		return lost(map[string]any(older), newer, path)
	case map[string]any:
		if s, ok := newer.(settings); ok {
			newer = map[string]any(s)
		}
		newer, ok := newer.(map[string]any)
		if !ok {
			return path
		}
		for _, key := range slices.Sorted(maps.Keys(older)) {
			value, ok := newer[key]
			if !ok {
				return path + " " + key
			}
			if at := lost(older[key], value, path+" "+key); at != "" {
				return at
			}
		}
	case []any:
		newer, ok := newer.([]any)
		if !ok || len(older) != len(newer) {
			return path
		}
		for i := range older {
			if at := lost(older[i], newer[i], fmt.Sprintf("%s[%d]", path, i)); at != "" {
				return at
			}
		}
	default:
		if !reflect.DeepEqual(older, newer) {
			return fmt.Sprintf("%s (%v, %v in the newer version)", path, older, newer)
		}
	}
	return ""
}
