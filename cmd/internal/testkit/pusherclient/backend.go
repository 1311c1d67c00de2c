package pusherclient

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// SignedQuery returns the query of an API request, unescaped. params may override the defaults, such as auth_timestamp.
func (a App) SignedQuery(method, path string, params map[string]string, body string) string {
	all := map[string]string{"auth_key": a.Key, "auth_version": "1.0", "auth_timestamp": strconv.FormatInt(time.Now().Unix(), 10)}
	if body != "" {
		all["body_md5"] = fmt.Sprintf("%x", md5.Sum([]byte(body)))
	}
	maps.Copy(all, params)
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(all)) {
		pairs = append(pairs, key+"="+all[key])
	}
	query := strings.Join(pairs, "&")
	return query + "&auth_signature=" + a.Sign(method+"\n"+path+"\n"+query)
}

// Call makes a signed request for a path below /apps/ID.
func (a App) Call(ctx context.Context, method, path string, params map[string]string, body string) (status int, answer string, err error) {
	path = "/apps/" + a.ID + path
	return a.Request(ctx, method, path+"?"+a.SignedQuery(method, path, params, body), body)
}

// Request sends a request as it is given.
func (a App) Request(ctx context.Context, method, pathAndQuery, body string) (status int, answer string, err error) {
	req, err := http.NewRequestWithContext(ctx, method, a.URL+pathAndQuery, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	resp, err := cmp.Or(a.HTTP, http.DefaultClient).Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b), err
}

// Trigger publishes an event.
func (a App) Trigger(ctx context.Context, channel, event, data string) error {
	body, _ := json.Marshal(map[string]string{"channel": channel, "name": event, "data": data})
	status, answer, err := a.Call(ctx, http.MethodPost, "/events", nil, string(body))
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("trigger: status %d: %s", status, answer)
	}
	return err
}

// WebhookEvent is one event of a webhook, with the types that Pusher's Go library requires.
type WebhookEvent struct {
	Name              string `json:"name"`
	Channel           string `json:"channel"`
	Event             string `json:"event"`
	Data              string `json:"data"`
	SocketID          string `json:"socket_id"`
	UserID            string `json:"user_id"`
	SubscriptionCount int    `json:"subscription_count"`
	ID                string `json:"id"`
	Seq               uint64 `json:"seq"`
}

// ReadWebhook verifies a webhook and returns its events. It fails on whatever makes one of the official libraries fail.
func (a App) ReadWebhook(r *http.Request) ([]WebhookEvent, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	if r.Header.Get("Content-Type") != "application/json" || r.Header.Get("X-Pusher-Key") != a.Key || r.Header.Get("X-Pusher-Signature") != a.Sign(string(body)) {
		return nil, fmt.Errorf("invalid webhook headers %v", r.Header)
	}
	var hook struct {
		TimeMs int64          `json:"time_ms"`
		Events []WebhookEvent `json:"events"`
	}
	if err := json.Unmarshal(body, &hook); err != nil || hook.TimeMs == 0 || len(hook.Events) == 0 {
		return nil, fmt.Errorf("invalid webhook body %s: %v", body, err)
	}
	if age := time.Since(time.UnixMilli(hook.TimeMs)); age.Abs() > 300*time.Second {
		return nil, fmt.Errorf("the Python library rejects the webhook %s, which is %v old", body, age)
	}
	for _, e := range hook.Events {
		if e.Channel == "" || strings.HasPrefix(e.Channel, "private-encrypted-") && e.Data == "" {
			return nil, fmt.Errorf("the PHP library throws on the webhook %s", body)
		}
	}
	return hook.Events, nil
}
