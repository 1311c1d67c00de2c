package apiclient

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"
)

// Stream makes a GET request for a long response. Reading fails when nothing arrives for the duration of silence.
func (s Client) Stream(ctx context.Context, silence time.Duration) (*http.Response, error) {
	resp, err := s.watch(ctx, silence, nil)
	if err == nil && resp.StatusCode == http.StatusOK {
		return resp, nil
	}
	_, err = readResponse(resp, err)
	return nil, err
}

// EventStream requests server-sent events. It adds no remedy to a network error, because the caller reconnects.
func (s Client) EventStream(ctx context.Context) (*http.Response, error) {
	resp, err := s.watch(ctx, EventsSilence, http.Header{"Accept": {"text/event-stream"}})
	if err != nil || resp.StatusCode == http.StatusOK {
		return resp, err
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	return nil, ReadRefusal(resp, body)
}

// watch makes a GET request with an idle timeout, because a frozen node keeps its connections open.
func (s Client) watch(ctx context.Context, silence time.Duration, header http.Header) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	b := &watchedBody{ctx: ctx, cancel: cancel, silence: silence, timer: time.AfterFunc(silence, func() { cancel(&timeout{}) })}
	resp, err := s.send(ctx, http.MethodGet, nil, header)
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

// watchedBody is the body of a response to watch.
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
