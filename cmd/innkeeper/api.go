package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"innkeeper/transport/redact"
)

// How long commands wait for a node that may hang. Tests wait less.
var (
	// apiTimeout bounds one request to a node that is not a stream.
	apiTimeout = 15 * time.Second
	// backupSilence is for how long nothing may arrive of a backup. Before one of messages begins, the owners of all partitions are asked.
	backupSilence = 5 * time.Minute
	// eventsSilence is the same for a stream of events, on which nodes write every 15 s.
	eventsSilence = 45 * time.Second
)

// answerMax bounds what is read of an answer.
const answerMax = 64 << 20

// baseURL takes what a user writes for a node: a URL, or just host:port.
func baseURL(flag, text string) (*url.URL, error) {
	full := text
	if !strings.Contains(full, "://") {
		full = "http://" + full
	}
	u, err := url.Parse(full)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, &exitError{exitUsage, fmt.Errorf("--%s: %q is not an address; it must look like http://127.0.0.1:8180", flag, redact.URL(text))}
	}
	return u, nil
}

// call makes one request, with a token if there is one, and returns the body of a good answer.
func call(ctx context.Context, method string, u remote, token string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, u.String(), nil)
	if err != nil {
		return nil, err
	}
	return answerOf(u.do(r, token))
}

// answerOf reads the answer of a request.
func answerOf(resp *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, &exitError{exitRefused, withRemedy(err)}
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, answerMax))
	if resp.StatusCode != http.StatusOK {
		return nil, refusalOf(resp, body)
	}
	return body, err
}

// watched makes a request whose answer may take long. It fails when nothing arrives for as long as silence: a node that hangs keeps its
// connections.
func watched(r *http.Request, silence time.Duration, do func(*http.Request) (*http.Response, error)) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	b := &watchedBody{ctx: ctx, cancel: cancel, silence: silence, timer: time.AfterFunc(silence, func() { cancel(&timeout{}) })}
	resp, err := do(r.WithContext(ctx))
	b.timer.Stop()
	if err != nil {
		if e, ok := errors.AsType[*url.Error](err); ok && b.silent() {
			e.Err = &timeout{}
		}
		cancel(nil)
		return nil, err
	}
	b.ReadCloser, resp.Body = resp.Body, b
	return resp, nil
}

// watchedBody is the body of an answer to watched.
type watchedBody struct {
	io.ReadCloser
	ctx     context.Context
	cancel  context.CancelCauseFunc
	silence time.Duration
	timer   *time.Timer // ends ctx; runs while something is waited for
}

// silent reports whether the timer has ended the request.
func (b *watchedBody) silent() bool {
	_, ok := errors.AsType[*timeout](context.Cause(b.ctx))
	return ok
}

// Read implements io.Reader.
func (b *watchedBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.silence)
	n, err := b.ReadCloser.Read(p)
	b.timer.Stop()
	if err != nil && err != io.EOF && b.silent() {
		err = &timeout{}
	}
	return n, err
}

// Close implements io.Closer.
func (b *watchedBody) Close() error {
	b.cancel(nil)
	return b.ReadCloser.Close()
}

// foreign is the error of an answer that cannot be read, from an address that was taken for the client or admin address of a node.
func foreign(at, which string, err error) error {
	return fmt.Errorf("unexpected response from %s: %w; is it the %s address?", at, err, which)
}

// refusal is an answer that is no success.
type refusal struct {
	status int
	text   string
}

func (e *refusal) Error() string { return e.text }

// refusalOf reads what a node says about a request that it refuses.
func refusalOf(resp *http.Response, body []byte) error {
	var said struct{ Error struct{ Message string } }
	text := fmt.Sprintf("%s: %s", resp.Request.URL.Redacted(), resp.Status)
	if json.Unmarshal(body, &said) == nil && said.Error.Message != "" {
		text = said.Error.Message
	} else if line, _, _ := bytes.Cut(body, []byte("\n")); len(line) > 0 {
		text += fmt.Sprintf(": %.200q", line)
	}
	return &refusal{resp.StatusCode, text}
}

// get decodes the answer of an admin endpoint.
func get[T any](ctx context.Context, base remote, path string) (v T, err error) {
	body, err := call(ctx, http.MethodGet, base.at(path), "")
	if err != nil {
		return v, err
	}
	if err := json.Unmarshal(body, &v); err != nil {
		return v, foreign(base.Redacted()+path, "admin", err)
	}
	return v, nil
}

// untilSignal is a context that ends with the first signal.
func (w world) untilSignal() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		select {
		case <-w.signals:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}
