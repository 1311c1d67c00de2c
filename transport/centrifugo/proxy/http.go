package proxy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"innkeeper/actor/std/bom"
	"innkeeper/transport/centrifugo/settings"
	"innkeeper/transport/web/httpclient"
)

const (
	maxResponseSize = 4 << 20
	idleConnections = 256
)

// statusError is an HTTP status other than 200.
type statusError int

func (e statusError) Error() string {
	return fmt.Sprintf("backend returned status %d instead of 200", int(e))
}

type httpBackend struct {
	proxy  *settings.Proxy
	client *http.Client
}

func newHTTPBackend(p *settings.Proxy, o Options) (backend, error) {
	tlsConfig, err := p.HTTP.TLS.Config()
	if err != nil {
		return nil, fmt.Errorf("http.tls.%w", err)
	}
	transport := httpclient.NewTransport(httpclient.Options{Dial: o.Dial, TLS: tlsConfig, IdleConns: idleConnections})
	return &httpBackend{p, &http.Client{Transport: transport}}, nil
}

func (b *httpBackend) release() { b.client.CloseIdleConnections() }

func (b *httpBackend) call(ctx context.Context, _ string, h Headers, request, response any) error {
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(request); err != nil {
		return fmt.Errorf("the client's payload is not JSON; set binary_encoding for this proxy: %w", err)
	}
	body.Truncate(body.Len() - 1) // the encoder's line feed
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, b.proxy.Endpoint, &body)
	if err != nil {
		return err
	}
	for name, values := range h.forProxy(b.proxy, b.proxy.HTTP.StaticHeaders) {
		r.Header[http.CanonicalHeaderKey(name)] = values
	}
	r.Header.Set("Content-Type", "application/json")
	answer, err := b.client.Do(r)
	if failure, ok := errors.AsType[*url.Error](err); ok {
		return failure.Err // The URL may contain a credential.
	} else if err != nil {
		return err
	}
	defer answer.Body.Close()
	data, err := io.ReadAll(io.LimitReader(answer.Body, maxResponseSize+1))
	switch {
	case answer.StatusCode != http.StatusOK:
		return statusError(answer.StatusCode)
	case err != nil:
		return err
	case len(data) > maxResponseSize:
		return fmt.Errorf("response is larger than %d bytes", maxResponseSize)
	}
	return json.Unmarshal(bom.Strip(data), response)
}
