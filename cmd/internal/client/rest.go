package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// Call sends a request without a body to an address of a node and decodes the answer into into, unless that is nil. Any
// status but 2xx is an error. The admin API needs no Key.
func (e Endpoint) Call(ctx context.Context, method, addr, path string, into any) (http.Header, error) {
	req, err := http.NewRequestWithContext(ctx, method, e.scheme("http")+addr+path, nil)
	if err != nil {
		return nil, err
	}
	if name, secret, ok := strings.Cut(e.Key, ":"); ok {
		req.SetBasicAuth(name, secret)
	}
	web := e.HTTP
	if web == nil {
		web = http.DefaultClient
	}
	res, err := web.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	switch {
	case err != nil:
		return nil, err
	case res.StatusCode/100 != 2:
		return nil, fmt.Errorf("%s %s%s: %s: %.200s", method, addr, path, res.Status, body)
	case into == nil:
		return res.Header, nil
	}
	if err := json.Unmarshal(body, into); err != nil {
		return nil, fmt.Errorf("%s %s%s: %w in %.200s", method, addr, path, err, body)
	}
	return res.Header, nil
}

// NextPage is the query of the next page of a list, nil when there is none.
func NextPage(h http.Header) url.Values {
	for _, links := range h.Values("Link") {
		for link := range strings.SplitSeq(links, ",") {
			target, rel, _ := strings.Cut(link, ";")
			if !strings.Contains(rel, `rel="next"`) {
				continue
			}
			if u, err := url.Parse(strings.Trim(strings.TrimSpace(target), "<>")); err == nil {
				return u.Query()
			}
		}
	}
	return nil
}
