package dispatch

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"innkeeper/cluster/clock"
	"innkeeper/transport/dispatch/target"
)

// headerIdempotency, if only present, lets the client repeat a request at once on a new connection when the receiver has just closed the
// idle one that it was written to. Receivers have to expect an event twice anyhow.
const headerIdempotency = "Idempotency-Key"

// Webhook is the HTTP target. It posts each record as one signed request.
type Webhook struct {
	rule       *Rule
	signer     *signer
	client     *http.Client
	unanswered atomic.Int64 // requests
	clock      *clock.Clock
}

// NewWebhook returns the target for a rule with an HTTP URL. Timeout and Lanes of the rule must be set. dial and now may be nil.
func NewWebhook(r *Rule, dial DialFunc, now *clock.Clock) (*Webhook, error) {
	c := Config{Dial: dial, Clock: now}.withDefaults()
	return newWebhook(&c, r)
}

func newWebhook(c *Config, r *Rule) (*Webhook, error) {
	signer, err := newSigner(r)
	if err != nil {
		return nil, err
	}
	w := &Webhook{rule: r, signer: signer, clock: c.Clock}
	w.client = httpClient(c, r, &w.unanswered)
	return w, nil
}

// Send implements target.Target.
func (w *Webhook) Send(ctx context.Context, batch []target.Record) error {
	for i := range batch {
		response, err := w.post(ctx, &batch[i], false)
		reportResponse(ctx, w.rule, response)
		if err != nil {
			return target.Blame(err, &batch[i])
		}
	}
	return nil
}

// Call posts a record and returns the response with its complete body. Any status other than 2xx is an error. The body may contain
// secrets; see Rule.Redact.
func (w *Webhook) Call(ctx context.Context, record *target.Record) (Response, error) {
	return w.post(ctx, record, true)
}

// post makes one request. It ends within the rule's timeout, or soon after ctx.
func (w *Webhook) post(ctx context.Context, record *target.Record, needBody bool) (response Response, err error) {
	defer func() {
		if err != nil && kindOf(err) == FailedTimeout {
			w.client.CloseIdleConnections() // a load balancer that forgot one connection has forgotten the others too
		}
	}()
	r := w.rule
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
	w.signer.sign(req.Header, w.clock.Now(), record.ID, record.Body)
	w.unanswered.Add(1)
	resp, err := w.client.Do(req) // which closes the connection before it returns, if ctx ends
	w.unanswered.Add(-1)
	if err != nil {
		return response, transportFailure(ctx, err)
	}
	defer resp.Body.Close()
	if !successful(resp) || !needBody && r.Format != Centrifugo { // the status decides
		defer time.AfterFunc(answerTime, cancel).Stop()
	}
	return judge(ctx, r, resp, needBody, len(record.Body))
}

// Close implements target.Target.
func (w *Webhook) Close() error {
	w.client.CloseIdleConnections()
	return nil
}

// httpClient is the given client without its timeout (each rule has one) and without redirects, or a new one with enough
// idle connections for the rule's lanes.
func httpClient(c *Config, r *Rule, unanswered *atomic.Int64) *http.Client {
	client := &http.Client{}
	if c.Client != nil {
		*client = *c.Client
	} else {
		client.Transport = &http.Transport{ // no Proxy: the environment of a server is no place for routes of events
			DialContext:         dialer(c.Dial, unanswered),
			TLSClientConfig:     r.TLS.Clone(),
			TLSHandshakeTimeout: dialTimeout,
			MaxIdleConnsPerHost: r.Lanes,
			IdleConnTimeout:     idleTimeout,
		}
	}
	client.Timeout = 0
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return client
}
