// Package webhook is the HTTP target. It posts each record as one request with the headers of Standard Webhooks.
package webhook

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"innkeeper/cluster/clock"
	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/web/httpclient"
)

// headerIdempotency, if only present, lets the client repeat a request at once on a new connection when the receiver has just closed the
// idle one that it was written to. Receivers have to expect an event twice anyhow.
const headerIdempotency = "Idempotency-Key"

// Config describes one webhook. It uses URL, Headers, TLS, Timeout, Lanes and Dial of target.Config.
type Config struct {
	target.Config
	// Secrets sign the requests; see ParseSecret.
	Secrets []string
	// Redact removes credentials from a response.
	Redact func([]byte) []byte
	// CheckBody returns an error if the body of a 2xx response rejects the request. If it is nil, the status alone decides.
	CheckBody func([]byte) error
	// Client replaces the target's own HTTP client, except for its timeout and redirect policy. It may be nil.
	Client *http.Client
	// Clock dates the signatures. nil is the local clock.
	Clock *clock.Clock
}

// Target implements target.Target.
type Target struct {
	cfg        Config
	signer     *signer
	client     *http.Client
	unanswered atomic.Int64 // requests
}

// New returns a Target, which does not connect before the first request.
func New(c Config) (*Target, error) {
	signer, err := newSigner(c.Secrets)
	if err != nil {
		return nil, err
	}
	w := &Target{cfg: c, signer: signer, client: &http.Client{}}
	if c.Client != nil {
		*w.client = *c.Client
	} else {
		w.client.Transport = httpclient.NewTransport(httpclient.Options{
			Dial: target.FencedDialer(c.Dial, &w.unanswered), TLS: c.TLS, IdleConns: c.Lanes,
		})
	}
	w.client.Timeout, w.client.CheckRedirect = 0, httpclient.NoRedirects
	return w, nil
}

// Send implements target.Target.
func (w *Target) Send(ctx context.Context, batch []target.Record) error {
	for i := range batch {
		response, err := w.post(ctx, &batch[i], false)
		target.ReportReply(ctx, target.Reply{Status: response.Status, Body: w.cfg.Redact(response.Body)})
		if err != nil {
			return target.Blame(err, &batch[i])
		}
	}
	return nil
}

// Call posts a record and returns the response with its complete body. Any status other than 2xx is an error. The body may contain
// secrets; see Config.Redact.
func (w *Target) Call(ctx context.Context, record *target.Record) (target.Reply, error) {
	return w.post(ctx, record, true)
}

// post makes one request. It ends within the rule's timeout, or soon after ctx.
func (w *Target) post(ctx context.Context, record *target.Record, needBody bool) (response target.Reply, err error) {
	r := &w.cfg
	ctx, cancel := context.WithTimeoutCause(ctx, r.Timeout, fmt.Errorf("no answer within %v", r.Timeout))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.URL, bytes.NewReader(record.Body))
	if err != nil {
		return response, transportFailure(ctx, err)
	}
	req.Header = r.header()
	if record.ContentType != "" {
		req.Header.Set("Content-Type", record.ContentType)
	}
	for name, value := range record.Headers {
		req.Header.Set(name, value)
	}
	if _, set := req.Header[headerIdempotency]; !set {
		req.Header[headerIdempotency] = nil // not sent
	}
	req.Host = req.Header.Get("Host") // "" is the URL's
	w.signer.sign(req.Header, r.Clock.Now(), record.ID, record.Body)
	w.unanswered.Add(1)
	resp, err := w.client.Do(req) // which closes the connection before it returns, if ctx ends
	w.unanswered.Add(-1)
	if err != nil {
		return response, transportFailure(ctx, err)
	}
	defer resp.Body.Close()
	if !successful(resp) || !needBody && r.CheckBody == nil { // the status decides
		defer time.AfterFunc(answerTime, cancel).Stop()
	}
	return judge(ctx, r, resp, needBody, len(record.Body))
}

// Close implements target.Target.
func (w *Target) Close() error {
	w.client.CloseIdleConnections()
	return nil
}

// header returns the headers of every request. The configured ones take precedence.
func (c *Config) header() http.Header {
	h := http.Header{
		"Content-Type": {"application/json"},
		"User-Agent":   {target.UserAgent},
	}
	for name, value := range c.Headers {
		h.Set(name, value)
	}
	return h
}

// transportFailure classifies an error of the HTTP client. It omits the URL, which can contain a secret.
func transportFailure(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return target.Failed(target.Timeout, context.Cause(ctx))
	}
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err
	}
	if dial, ok := errors.AsType[*target.DialError](err); ok {
		return target.Failed(target.Connect, dial.Err)
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return target.Failed(target.Connect, err)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok { // the other end speaks no TLS
		return target.Failed(target.Connect, err)
	}
	return target.Failed(target.Broken, err)
}
