package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
)

// rest makes one request to a client address and returns the body of a good answer.
func rest(ctx context.Context, base remote, key, method string, body []byte, path ...string) ([]byte, error) {
	_, answer, err := restPage(ctx, base, key, method, body, nil, path...)
	return answer, err
}

// restPage is rest with parameters; it returns the headers as well, which link to the next page.
func restPage(ctx context.Context, base remote, key, method string, body []byte, query url.Values, path ...string) (http.Header, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	escaped := make([]string, len(path))
	for i, p := range path {
		if p == "" {
			return nil, nil, &exitError{exitUsage, errors.New("the name of the channel is empty")}
		}
		escaped[i] = segment(p)
	}
	u := *base.JoinPath(escaped...)
	u.RawQuery = query.Encode()
	var content io.Reader
	if body != nil {
		content = bytes.NewReader(body)
	}
	r, err := http.NewRequestWithContext(ctx, method, u.String(), content)
	if err != nil {
		return nil, nil, err
	}
	if body != nil {
		r.Header.Set("Content-Type", "application/json")
	}
	r.Header.Set("X-Ably-Version", "6")
	authorize(r, key)
	resp, err := base.rest().Do(r)
	if err == nil && resp.StatusCode/100 == 2 {
		resp.StatusCode = http.StatusOK
	}
	answer, err := answerOf(resp, err)
	if said, ok := errors.AsType[*refusal](err); ok {
		err = explainKey(said.status, err, key)
	}
	if err != nil {
		return nil, nil, err
	}
	return resp.Header, answer, nil
}
