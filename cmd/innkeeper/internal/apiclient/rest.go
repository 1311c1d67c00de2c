package apiclient

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/failover"
)

// jobHedgeInterval is when a client command in a job repeats a late request.
const jobHedgeInterval = 1500 * time.Millisecond

// REST makes a request to the REST API of a client address, and returns the body of the response.
func (s Client) REST(ctx context.Context, method string, body []byte, path ...string) ([]byte, error) {
	_, answer, err := s.RESTPage(ctx, method, body, nil, path...)
	return answer, err
}

// RESTPage is REST with a query. It also returns the headers, which link to the next page.
func (s Client) RESTPage(ctx context.Context, method string, body []byte, query url.Values, path ...string) (http.Header, []byte, error) {
	if slices.Contains(path, "") {
		return nil, nil, terminal.UsageError(errors.New("the name of the channel is empty"))
	}
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	if s.inJob { // a load balancer can choose a frozen node
		hedged := *s.HTTP
		hedged.Transport = failover.Transport{Next: s.HTTP.Transport, Interval: jobHedgeInterval}
		s.HTTP = &hedged
	}
	resp, err := s.resource(query, path).send(ctx, method, body, http.Header{"X-Ably-Version": {"6"}})
	if err == nil && resp.StatusCode/100 == 2 {
		resp.StatusCode = http.StatusOK
	}
	answer, err := readResponse(resp, err)
	if said, ok := errors.AsType[*Refusal](err); ok {
		explainAdminListener(said, s.Host)
		err = ExplainKey(said.Status, err, s.Key)
	}
	if err != nil {
		return nil, nil, err
	}
	return resp.Header, answer, nil
}

// Pages reads all pages of a REST list. It requests the next page while it decodes the current one.
func Pages[T any](ctx context.Context, base Client, query url.Values, path ...string) ([]T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		head http.Header
		body []byte
		err  error
	}
	ask := func(query url.Values) <-chan answer {
		answered := make(chan answer, 1)
		go func() {
			head, body, err := base.RESTPage(ctx, http.MethodGet, nil, query, path...)
			answered <- answer{head, body, err}
		}()
		return answered
	}
	list := []T{}
	for next := ask(query); next != nil; {
		a := <-next
		if a.err != nil {
			return nil, a.err
		}
		next = nil
		if query := client.NextPage(a.head); query != nil {
			next = ask(query)
		}
		var page []T
		if err := json.Unmarshal(a.body, &page); err != nil {
			cancel()
			if next != nil {
				<-next
			}
			return nil, UnexpectedResponse(base.Redacted(), "client", err)
		}
		list = append(list, page...)
	}
	return list, nil
}
